package client_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
)

var tryCalls = []string{"TryLock", "TryLockOneOf"}

func TestTryGivesUpDuringOutage(t *testing.T) {
	for name, tc := range map[string]struct{ wait, outage, limit time.Duration }{
		"short Wait":                {time.Second, time.Hour, 10 * time.Second},
		"long Wait":                 {time.Minute, time.Hour, time.Minute},
		"return during the cleanup": {time.Second, 13 * time.Second, 10 * time.Second},
	} {
		for _, call := range tryCalls {
			t.Run(name+"/"+call, func(t *testing.T) {
				withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
					lock(t, c, "a", client.LockOptions{})
					lock(t, c, "queue", client.LockOptions{})
					beginOutage(node, tc.outage)
					began := time.Now()
					ctx := withTimeout(t, tc.limit+2*time.Second) // ends during the cleanup
					_, err := acquireCalls[call](ctx, c, client.LockOptions{Wait: tc.wait})
					isOutage := errors.Is(err, sema.ErrNoLeader) || errors.Is(err, sema.ErrOutcomeUnknown)
					if !isOutage || errors.Is(err, sema.ErrHeld) || !errors.Is(err, context.DeadlineExceeded) {
						t.Errorf("got %v, want a timeout that does not match ErrHeld", err)
					}
					if took := time.Since(began); took < tc.limit || took > tc.limit+retry.CleanupTimeout {
						t.Errorf("gave up after %v, want %v and the cleanup", took, tc.limit)
					}
				})
			})
		}
	}
}

func TestTryOutlastsOutageWithinItsLimit(t *testing.T) {
	for name, tc := range map[string]struct{ wait, outage time.Duration }{
		"failover": {time.Millisecond, 5 * time.Second},
		"no Wait":  {0, 10 * time.Minute},
	} {
		for _, call := range tryCalls {
			t.Run(name+"/"+call, func(t *testing.T) {
				withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
					beginOutage(node, tc.outage)
					opts := client.LockOptions{Wait: tc.wait}
					l, err := acquireCalls[call](t.Context(), c, opts)
					testutil.Must(t, err)
					time.Sleep(time.Minute)
					if _, limited := l.Context().Deadline(); limited || l.Context().Err() != nil {
						t.Errorf("the limit has reached the lock's context: %v", l.Context().Err())
					}
					if _, err := acquireCalls[call](t.Context(), c, opts); !errors.Is(err, sema.ErrHeld) {
						t.Errorf("got %v for a busy lock, want ErrHeld", err)
					}
				})
			})
		}
	}
}
