package client_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
)

var forAnHour = client.LockOptions{AtLeast: time.Hour}

func TestFirstOfUnlockAndUndoDecides(t *testing.T) {
	type end func(*client.Lock, context.Context) error
	unlock := (*client.Lock).Unlock
	undo := (*client.Lock).Undo
	for _, tt := range []struct {
		name          string
		first, second end
		firstFails    bool
		kept          bool
	}{
		{"undo, unlock", undo, unlock, false, false},
		{"failed undo, unlock", undo, unlock, true, false},
		{"unlock, undo", unlock, undo, false, true},
		{"failed unlock, undo", unlock, undo, true, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
				l := lock(t, c, "a", forAnHour)
				if tt.firstFails {
					node.Intercept(func(context.Context, any, func() error) error { return &sema.NotLeaderError{} })
				}
				ctx, cancel := context.WithCancel(t.Context())
				cancel()
				if err := tt.first(l, ctx); (err != nil) != tt.firstFails || l.Context().Err() == nil {
					t.Errorf("first call: %v; context: %v", err, l.Context().Err())
				}
				node.Intercept(nil)
				if err := tt.second(l, ctx); err != nil {
					t.Errorf("second call: %v", err)
				}
				if kept := node.Holder("a").Token != 0; kept != tt.kept {
					t.Errorf("lock kept: %v, want %v", kept, tt.kept)
				}
			})
		})
	}
}

func TestUndoLeavesNextHolderAlone(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		l := lock(t, c, "a", forAnHour)
		node.Lose("a")
		next := lock(t, c, "a", forAnHour)
		if err := l.Undo(t.Context()); err != nil || node.Holder("a").Token != next.Token() {
			t.Errorf("Undo = %v, and the holder is %+v", err, node.Holder("a"))
		}
	})
}

// Lock must leave nothing behind if it fails after the cluster has granted the lock.
func TestLockUndoesGrantThatItDoesNotReturn(t *testing.T) {
	for name, afterGrant := range map[string]func(c *client.Client, cancel func()){
		"context canceled":    func(_ *client.Client, cancel func()) { cancel() },
		"client closing":      func(c *client.Client, _ func()) { c.StopRenewing() },
		"first renewal fails": func(*client.Client, func()) { time.Sleep(time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				node.Intercept(func(_ context.Context, req any, apply func() error) error {
					switch req.(type) {
					case wire.TouchRequest:
						return &sema.NotLeaderError{}
					case wire.AcquireRequest:
						defer afterGrant(c, cancel)
					}
					return apply()
				})
				_, err := c.TryLock(ctx, "a", client.LockOptions{Timeout: 2 * time.Second, AtLeast: time.Hour})
				if held := node.Holder("a"); err == nil || errors.Is(err, sema.ErrOutcomeUnknown) || held.Token != 0 {
					t.Errorf("TryLock = %v, and the holder is %+v", err, held)
				}
			})
		})
	}
}

// A retried release that finds the lock gone proves nothing. Unlock may report success only if the lease was still
// valid when the work ended.
func TestRetriedUnlockReportsLapsedLease(t *testing.T) {
	for _, tt := range []struct {
		name   string
		lapsed bool
		calls  int // number of Unlock calls; 1 means that the client retries automatically
		want   error
	}{
		{"valid lease, one call", false, 1, nil},
		{"valid lease, two calls", false, 2, nil},
		{"lapsed lease, one call", true, 1, sema.ErrLost},
		{"lapsed lease, two calls", true, 2, sema.ErrLost},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
				l := lock(t, c, "a", client.LockOptions{})
				node.Intercept(func(context.Context, any, func() error) error { return fakenode.ErrLost })
				if tt.lapsed {
					time.Sleep(time.Minute)
				}
				if tt.calls == 2 {
					if err := l.Unlock(t.Context()); !errors.Is(err, sema.ErrOutcomeUnknown) {
						t.Fatalf("first Unlock = %v", err)
					}
				}
				node.Lose("a")
				time.AfterFunc(time.Second, func() { node.Intercept(nil) })
				if err := l.Unlock(t.Context()); !errors.Is(err, tt.want) {
					t.Errorf("Unlock = %v, want %v", err, tt.want)
				}
			})
		})
	}
}

// The cause of a cancellation may be one of Sema's errors, as when an election is closed. It is not the node's response.
func TestLocalLockIsUndoneIfCanceledDuringGrant(t *testing.T) {
	for _, cause := range []error{context.Canceled, sema.ErrClosed, sema.ErrDenied, sema.ErrNotHeld, sema.ErrLost} {
		withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
			for range 20 { // the grant and the cancellation are both ready, so either may win
				ctx, cancel := context.WithCancelCause(t.Context())
				node.Intercept(func(_ context.Context, _ any, apply func() error) error {
					cancel(cause)
					return apply()
				})
				if _, err := c.Lock(ctx, "a", client.LockOptions{}); err == nil || node.Holder("a").Token != 0 {
					t.Fatalf("with the cause %q, Lock returned %v and left the holder %+v", cause, err, node.Holder("a"))
				}
			}
		})
	}
}
