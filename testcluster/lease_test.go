package testcluster

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/memnet"
)

// A leader stops rejecting from memory once it has started a leadership transfer. The target can be
// elected before the old leader's lease ends, and may already have released the lock.
func TestNoStaleRejectionAfterTransfer(t *testing.T) {
	t.Parallel()
	Run(t, Options{ElectionTimeout: 10 * time.Second}, func(t *testing.T, c *Cluster) {
		old := c.Leader().ID()
		next := c.others(old)[0]
		there := c.Node(old).Client()
		holder := c.Node(next).Client()
		defer there.Close()
		defer holder.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if info, err := holder.Acquire(ctx, "held", "holder", time.Minute); err != nil || info.Status != sema.Acquired {
			t.Fatal(info.Status, err)
		}
		// Delay messages to the old leader, so that it learns late that it was replaced.
		defer c.net.Impose(&memnet.Rule{Delay: 300 * time.Millisecond, Match: func(from, to string) bool {
			return to == old && slices.Contains(c.IDs(), from)
		}})()
		handed := make(chan struct{})
		go func() {
			defer close(handed)
			for !c.Node(next).IsLeader() && ctx.Err() == nil { // watch the target, because the old leader learns the result late
				_, _ = there.TransferLeadership(ctx, next)
				<-time.After(time.Millisecond)
			}
		}()
		defer func() { <-handed }()
		for !c.Node(next).IsLeader() && ctx.Err() == nil {
			<-time.After(time.Millisecond)
		}
		if err := holder.Release(ctx, "held"); err != nil {
			t.Fatal(err)
		}
		if !c.Node(old).IsLeader() {
			t.Fatal("inconclusive: the old leader has already stepped down")
		}
		if info, err := there.Acquire(ctx, "held", "other", time.Minute); err != nil || info.Status != sema.Acquired {
			t.Errorf("after the release: %v of token %d, error %v", info.Status, info.Token, err)
		}
	})
}
