package consensus

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// A send blocks only while the member is unreachable, and at most until the member responds or is
// removed, the node shuts down, or maxBackoff passes.
func TestBackoffWaitsForUnreachableMember(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		failed int
		then   func(b *backoff)
		want   time.Duration
	}{
		{"nothing has failed", 0, nil, 0},
		{"a few attempts have failed", unreachableAfter - 1, nil, 0},
		{"member unreachable", unreachableAfter, nil, maxBackoff},
		{"member responds", unreachableAfter, func(b *backoff) { b.answered("n2") }, time.Second},
		{"other member responds", unreachableAfter, func(b *backoff) { b.answered("n3") }, maxBackoff},
		{"member removed", unreachableAfter, func(b *backoff) { b.retainMembers(raft.Configuration{Servers: []raft.Server{{ID: "n1"}}}) }, time.Second},
		{"other member removed", unreachableAfter, func(b *backoff) { b.retainMembers(raft.Configuration{Servers: []raft.Server{{ID: "n2"}}}) }, maxBackoff},
		{"node shuts down", unreachableAfter, func(b *backoff) { close(b.ended) }, time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := newBackoff()
				for range c.failed {
					b.failed("n2")
				}
				if c.then != nil {
					time.AfterFunc(time.Second, func() { c.then(b) })
				}
				began := time.Now()
				b.wait("n2")
				if got := time.Since(began); got != c.want {
					t.Errorf("waited %v, want %v", got, c.want)
				}
				b.answered("n2")
				began = time.Now()
				if b.wait("n2"); time.Since(began) > 0 {
					t.Error("wait blocked after the member responded")
				}
				synctest.Wait()
			})
		})
	}
}
