package cluster_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// Two calls of Isolate use the same lock through the same node. The first loses it to a forced release,
// and the second acquires it. The first must be notified, and must neither renew nor release the
// second's lock.
func TestIsolateCallsOnOneNodeDoNotShareLock(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, nil)
		node := h.leader()
		ctx := testContext(t)
		opts := sema.IsolateOptions{Timeout: 3 * time.Second, SleepBetweenAttempts: 10 * time.Millisecond}

		entered := make(chan sema.Info, 1)
		first := make(chan error, 1)
		go func() {
			_, err := sema.Isolate(ctx, node, "shared", "first", func(ctx context.Context, hold sema.Info) (int, error) {
				entered <- hold
				<-ctx.Done()
				return 0, context.Cause(ctx)
			}, opts)
			first <- err
		}()
		hold := <-entered
		if _, err := node.Backend().ForceRelease(ctx, wire.ForceReleaseRequest{Name: "shared", Token: hold.Token}); err != nil {
			t.Fatal(err)
		}
		_, err := sema.Isolate(ctx, node, "shared", "second", func(work context.Context, mine sema.Info) (int, error) {
			select {
			case err := <-first: // The first call has returned, so it has already tried to release.
				if !errors.Is(err, sema.ErrLost) {
					t.Errorf("first Isolate: got %v, want ErrLost", err)
				}
			case <-work.Done():
				return 0, context.Cause(work)
			}
			got, err := node.Backend().Get(ctx, sema.GetRequest{Name: "shared"})
			if err != nil || got.Info.Token != mine.Token {
				t.Errorf("the first Isolate released the second's lock: %+v, %v", got, err)
			}
			return 0, nil
		}, opts)
		if err != nil {
			t.Fatalf("second Isolate: %v", err)
		}
	})
}

func TestIsolateOnEmbeddedNodeReportsCutoff(t *testing.T) {
	simulate(t, func(t *testing.T) {
		node := startHarness(t, 1, nil).leader()
		ctx := testContext(t)
		opts := sema.IsolateOptions{Timeout: 3 * time.Second, AtMost: 2 * time.Second, Also: []sema.Part{{Name: "b"}}}
		for _, want := range []error{sema.ErrMaxHoldTime, sema.ErrRevoked} {
			_, err := sema.Isolate(ctx, node, "a", "me", func(work context.Context, hold sema.Info) (int, error) {
				if want == sema.ErrRevoked {
					if _, err := node.Client().Revoke(ctx, "b", hold.Token, 0); err != nil {
						return 0, err
					}
				}
				<-work.Done()
				_, err := node.Get(ctx, "b") // still held
				return 0, err
			}, opts)
			if !errors.Is(err, want) || err.Error() != want.Error() {
				t.Errorf("Isolate returned %v, want only %v", err, want)
			}
			if info, err := node.Get(ctx, "b"); !errors.Is(err, sema.ErrNotFound) {
				t.Errorf("Isolate did not release the lock: %+v, %v", info, err)
			}
		}
	})
}
