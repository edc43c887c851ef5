package client_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/transport"
)

func revoke(t *testing.T, c *client.Client, l *client.Lock, grace time.Duration) {
	t.Helper()
	info, err := c.Revoke(t.Context(), l.Name(), l.Token(), grace)
	if got := info.Cutoff(); err != nil || got.Reason != sema.Revoked || got.In != grace {
		t.Fatalf("Revoke returned the cutoff %+v and error %v", got, err)
	}
}

func TestMaxHoldTimeCancelsContextWithoutReleasing(t *testing.T) {
	for _, atMost := range []time.Duration{time.Second, 95 * time.Second} { // before and after the first renewal
		withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
			began := time.Now()
			l := lock(t, c, "a", client.LockOptions{AtMost: atMost})
			<-l.Context().Done()
			if cause := context.Cause(l.Context()); cause != sema.ErrMaxHoldTime || time.Since(began) != atMost {
				t.Errorf("canceled after %v with %v, want ErrMaxHoldTime after %v", time.Since(began), cause, atMost)
			}
			deadline := l.Deadline()
			time.Sleep(15 * time.Second) // a renewal is rejected
			if h := node.Holder("a"); h.Token != l.Token() || !l.Deadline().Equal(deadline) || !deadline.Before(h.ExpiresAt) {
				t.Errorf("the deadline went from %v to %v; holder: %+v", deadline, l.Deadline(), h)
			}
			unlock(t, l)
			if h := node.Holder("a"); h.Token != 0 {
				t.Errorf("still held after Unlock: %+v", h)
			}
		})
	}
}

func TestRevokedLockIsRenewedDuringGracePeriod(t *testing.T) {
	for _, grace := range []time.Duration{0, 2 * time.Minute} {
		withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
			began := time.Now()
			l := lock(t, c, "a", client.LockOptions{AtMost: time.Hour})
			revoke(t, c, l, grace)
			<-l.Context().Done()
			if cause := context.Cause(l.Context()); cause != sema.ErrRevoked || time.Since(began) > timeout/3 {
				t.Errorf("canceled after %v with %v, want ErrRevoked at the first renewal", time.Since(began), cause)
			}
			time.Sleep(grace + time.Second)
			left := time.Until(l.Deadline())
			expires := node.Holder("a").ExpiresAt
			if left < time.Second || !l.Deadline().Equal(expires.Add(-sema.DriftMargin(timeout))) {
				t.Errorf("grace %v: the deadline is in %v, and the lock expires in %v", grace, left, time.Until(expires))
			}
			time.Sleep(timeout / 3)
			sent := len(node.Requests())
			if time.Sleep(time.Minute); len(node.Requests()) != sent {
				t.Error("the client still renews the lock after a rejection")
			}
			node.End("a")
			if err := l.Unlock(t.Context()); !errors.Is(err, sema.ErrLost) {
				t.Errorf("Unlock after the lock was reclaimed: got %v, want ErrLost", err)
			}
		})
	}
}

// The grant happens while the response is delayed, and the cutoff passes before Lock can renew it.
func TestLockUndoesGrantThatIsCutOff(t *testing.T) {
	for _, delay := range []time.Duration{0, 20 * time.Second} {
		withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
			waits := 0
			node.Intercept(func(_ context.Context, req any, apply func() error) error {
				err := apply()
				if _, ok := req.(fakenode.Wait); ok {
					if waits++; delay == 0 && waits == 1 { // the retry returns a revoked lock
						node.RevokeHolder("a", time.Hour)
						return fakenode.ErrLost
					}
					time.Sleep(delay)
				}
				return err
			})
			_, err := c.Lock(t.Context(), "a", client.LockOptions{AtMost: time.Second, AtLeast: time.Hour})
			if !errors.Is(err, sema.ErrRevoked) || errors.Is(err, sema.ErrMaxHoldTime) != (delay > 0) || node.Holder("a").Token != 0 {
				t.Errorf("delay %v: got %v; holder: %+v", delay, err, node.Holder("a"))
			}
		})
	}
}

func TestRevokeErrors(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		l := lock(t, c, "a", client.LockOptions{})
		for _, tc := range []struct {
			name  string
			token uint64
			grace time.Duration
			want  error
		}{
			{"a", 0, 0, sema.ErrInvalid}, {"", 1, 0, sema.ErrInvalid}, {"a", l.Token(), -1, sema.ErrInvalid},
			{"free", l.Token(), 0, sema.ErrNotFound}, {"a", l.Token() + 1, 0, sema.ErrNotHeld},
		} {
			if _, err := c.Revoke(t.Context(), tc.name, tc.token, tc.grace); !errors.Is(err, tc.want) {
				t.Errorf("%+v: got %v", tc, err)
			}
		}
		if err := c.AwaitEnd(t.Context(), "a", 0, nil); !errors.Is(err, sema.ErrInvalid) {
			t.Errorf("AwaitEnd without a token: got %v", err)
		}
		node.Intercept(func(_ context.Context, _ any, apply func() error) error {
			node.Intercept(nil)
			err := apply()
			node.End("a")
			return errors.Join(err, fakenode.ErrLost)
		})
		revoke(t, c, l, 0) // the retry finds the lock gone
	})
}

func TestRevokeOnOlderNode(t *testing.T) {
	local := transport.NewLocal(transport.ServerConfig{NodeID: "old", Backend: fakenode.Default{}})
	c := client.NewLocal(local, nil)
	defer local.Stop()
	defer c.Close()
	if _, err := c.Revoke(t.Context(), "a", 1, 0); !errors.Is(err, sema.ErrUpgrading) {
		t.Errorf("got %v, want ErrUpgrading", err)
	}
}

func TestAwaitEnd(t *testing.T) {
	for what, opts := range map[string]client.LockOptions{
		"exclusive": {}, "other holders remain": {Permits: 2}, "minimum hold time": {AtLeast: time.Hour},
	} {
		withLocalClient(t, func(t *testing.T, _ *fakenode.Node, c *client.Client) {
			if opts.Permits > 0 {
				lock(t, c, "a", opts)
			}
			l := lock(t, c, "a", opts)
			if err := c.AwaitEnd(withTimeout(t, time.Second), "a", l.Token(), nil); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%s: AwaitEnd of a held lock returned %v", what, err)
			}
			revoke(t, c, l, time.Minute)
			began := time.Now()
			reports := 0
			time.AfterFunc(5*time.Second, func() { unlock(t, l) })
			err := c.AwaitEnd(t.Context(), "a", l.Token(), func(info sema.Info) {
				if reports++; info.Token != l.Token() || info.Cutoff().Reason != sema.Revoked {
					t.Errorf("%s: notified of %+v", what, info)
				}
			})
			if took := time.Since(began); err != nil || took < 5*time.Second || took > 6*time.Second || reports < 5 {
				t.Errorf("%s: AwaitEnd returned %v after %v and %d reports", what, err, took, reports)
			}
			synctest.Wait()
		})
	}
}
