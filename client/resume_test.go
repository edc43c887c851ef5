package client_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// The tests in this file run in virtual time.

const stepTTL = sema.DefaultTimeout

func checkIs(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got error %v, want %v", err, want)
	}
}

// detachedToken acquires and detaches the lock "job".
func detachedToken(t *testing.T, c *client.Client, opts client.LockOptions) uint64 {
	t.Helper()
	l := lock(t, c, "job", opts)
	checkIs(t, l.Detach(t.Context()), nil)
	return l.Token()
}

func resume(t *testing.T, c *client.Client, token uint64, opts client.ResumeOptions) *client.Lock {
	t.Helper()
	l, err := c.Resume(t.Context(), "job", token, opts)
	checkIs(t, err, nil)
	return l
}

func rejectRequests(context.Context, any, func() error) error { return &sema.NotLeaderError{} }

func TestDetachLeavesOneTTL(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		node.ReclaimExpired = true
		l := lock(t, c, "job", client.LockOptions{})
		time.Sleep(stepTTL / 4)
		checkIs(t, l.Detach(l.Context()), nil) // Detach cancels this context
		checkIs(t, context.Cause(l.Context()), context.Canceled)
		time.Sleep(stepTTL - time.Second)
		_, err := c.TryLock(t.Context(), "job", client.LockOptions{})
		checkIs(t, err, sema.ErrHeld)
		time.Sleep(2 * time.Second)
		_, err = c.TryLock(t.Context(), "job", client.LockOptions{})
		checkIs(t, err, nil)
	})
}

func TestResumersShareLock(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		c := dial(t, serve(t, nil).addr)
		token := detachedToken(t, c, client.LockOptions{Also: []sema.Part{{Name: "other"}}})
		time.Sleep(2 * stepTTL) // expired, but not reclaimed
		first := resume(t, c, token, client.ResumeOptions{})
		second := resume(t, c, token, client.ResumeOptions{})
		time.Sleep(2 * stepTTL)
		checkIs(t, first.Detach(t.Context()), nil)
		checkIs(t, first.Unlock(t.Context()), nil)
		time.Sleep(2 * stepTTL)
		checkIs(t, second.Context().Err(), nil)
		for _, name := range []string{"job", "other"} {
			if info, err := c.Get(t.Context(), name); err != nil || info.Status != sema.Acquired || info.Expired {
				t.Errorf("Get(%q) = %+v, %v, want the client's own lock", name, info, err)
			}
		}
	})
}

func TestFirstEndingOfResumedLockDecides(t *testing.T) {
	endings := map[string]func(*client.Lock, context.Context) error{
		"Unlock": (*client.Lock).Unlock, "Undo": (*client.Lock).Undo, "Detach": (*client.Lock).Detach,
	}
	for first := range endings {
		for second := range endings {
			t.Run(first+", "+second, func(t *testing.T) {
				withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
					l := resume(t, c, detachedToken(t, c, client.LockOptions{}), client.ResumeOptions{})
					checkIs(t, endings[first](l, t.Context()), nil)
					var want error
					if second == "Detach" && first != "Detach" {
						want = sema.ErrNotHeld
					}
					checkIs(t, endings[second](l, t.Context()), want)
					if released := node.Holder("job").Token == 0; released != (first == "Unlock") {
						t.Errorf("released: %v", released)
					}
				})
			})
		}
	}
}

func TestResumeRejectsEndedGrant(t *testing.T) {
	for name, tt := range map[string]struct {
		opts client.LockOptions
		end  func(t *testing.T, c *client.Client, token uint64) error
		want error
	}{
		"released":              {client.LockOptions{}, releaseJob, sema.ErrLost},
		"released with AtLeast": {forAnHour, releaseJob, sema.ErrLost},
		"revoked":               {client.LockOptions{}, revokeJob, sema.ErrRevoked},
		"reclaimed": {client.LockOptions{}, func(t *testing.T, c *client.Client, _ uint64) error {
			time.Sleep(2 * stepTTL)
			_, err := c.TryLock(t.Context(), "job", client.LockOptions{})
			return err
		}, sema.ErrLost},
		"past AtMost": {client.LockOptions{AtMost: time.Second}, func(*testing.T, *client.Client, uint64) error {
			time.Sleep(time.Second)
			return nil
		}, sema.ErrMaxHoldTime},
	} {
		t.Run(name, func(t *testing.T) {
			withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
				node.ReclaimExpired = true
				token := detachedToken(t, c, tt.opts)
				checkIs(t, tt.end(t, c, token), nil)
				holder := node.Holder("job").Token
				_, err := c.Resume(t.Context(), "job", token, client.ResumeOptions{})
				checkIs(t, err, tt.want)
				if got := node.Holder("job").Token; got != holder {
					t.Errorf("the holder's token changed from %d to %d", holder, got)
				}
			})
		})
	}
}

func releaseJob(t *testing.T, c *client.Client, token uint64) error {
	_, err := c.ReleaseToken(t.Context(), "job", token)
	return err
}

func revokeJob(t *testing.T, c *client.Client, token uint64) error {
	_, err := c.Revoke(t.Context(), "job", token, time.Hour)
	return err
}

func TestResumedLockHasDefaultWindDown(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		first := lock(t, c, "a", client.LockOptions{TTL: time.Minute})
		testutil.Must(t, first.Detach(t.Context()))
		l, err := c.Resume(t.Context(), "a", first.Token(), client.ResumeOptions{})
		testutil.Must(t, err)
		node.Intercept(func(context.Context, any, func() error) error { return fakenode.ErrLost })
		<-l.Context().Done()
		if left := time.Until(l.Deadline()); left != 6*time.Second {
			t.Errorf("the work has %v to stop, want a tenth of the TTL", left)
		}
	})
}

func TestResumedLockReportsLoss(t *testing.T) {
	const atMost = 25 * time.Second
	const windDown = 10 * time.Second
	for event, tt := range map[string]struct {
		within time.Duration
		want   error
	}{
		"release":    {stepTTL / 3, sema.ErrLost},
		"revocation": {stepTTL / 3, sema.ErrRevoked},
		"outage":     {stepTTL - sema.DriftMargin(stepTTL) - windDown, sema.ErrLost},
		"AtMost":     {atMost, sema.ErrMaxHoldTime},
	} {
		t.Run(event, func(t *testing.T) {
			withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
				token := detachedToken(t, c, client.LockOptions{AtMost: atMost})
				causes := make(chan error, 1)
				l := resume(t, c, token, client.ResumeOptions{WindDown: windDown, OnLost: func(cause error) { causes <- cause }})
				switch event {
				case "release":
					checkIs(t, releaseJob(t, c, token), nil)
				case "revocation":
					checkIs(t, revokeJob(t, c, token), nil)
				case "outage":
					node.Intercept(rejectRequests)
				}
				time.Sleep(tt.within + time.Millisecond)
				checkIs(t, context.Cause(l.Context()), tt.want)
				checkIs(t, <-causes, tt.want)
				requests := len(node.Requests())
				checkIs(t, l.Detach(t.Context()), tt.want)
				for _, req := range node.Requests()[requests:] {
					if _, background := req.(wire.TouchAllRequest); !background {
						t.Errorf("Detach sent %+v", req)
					}
				}
			})
		})
	}
}

func TestFailedResumeLeavesLockToExpire(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		token := detachedToken(t, c, client.LockOptions{})
		for _, opts := range []client.ResumeOptions{{Wait: -1}, {WindDown: -1}, {WindDown: stepTTL}} {
			_, err := c.Resume(t.Context(), "job", token, opts)
			checkIs(t, err, sema.ErrInvalid)
		}
		_, err := c.Resume(t.Context(), "job", 0, client.ResumeOptions{})
		checkIs(t, err, sema.ErrInvalid)

		node.Intercept(rejectRequests)
		_, err = c.Resume(t.Context(), "job", token, client.ResumeOptions{Wait: time.Second})
		checkIs(t, err, sema.ErrNoLeader)

		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		node.Intercept(func(_ context.Context, _ any, apply func() error) error {
			defer cancel()
			return apply()
		})
		_, err = c.Resume(ctx, "job", token, client.ResumeOptions{})
		checkIs(t, err, context.Canceled)

		time.Sleep(2 * stepTTL)
		if info, err := c.Get(t.Context(), "job"); err != nil || !info.Expired {
			t.Errorf("Get = %+v, %v, want an expired lock", info, err)
		}
	})
}

func TestResumeCountsLeaseFromRequest(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		const ttl = 500 * time.Millisecond
		token := detachedToken(t, c, client.LockOptions{TTL: ttl})
		node.Intercept(func(_ context.Context, _ any, apply func() error) error {
			defer time.Sleep(ttl)
			return apply()
		})
		_, err := c.Resume(t.Context(), "job", token, client.ResumeOptions{})
		checkIs(t, err, sema.ErrNoLeader)
	})
}

func TestResumeAfterOutageHasFullLease(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		token := detachedToken(t, c, client.LockOptions{})
		node.Intercept(rejectRequests)
		time.AfterFunc(2*stepTTL, func() { node.Intercept(nil) })
		l := resume(t, c, token, client.ResumeOptions{})
		if left := time.Until(l.Deadline()); left < stepTTL*9/10 {
			t.Errorf("the lease has only %v left", left)
		}
	})
}

func TestFailedDetachCanBeRepeated(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		l := lock(t, c, "job", client.LockOptions{})
		node.Intercept(rejectRequests)
		checkIs(t, l.Detach(withTimeout(t, time.Second)), sema.ErrNoLeader)
		node.Intercept(nil)
		checkIs(t, l.Unlock(t.Context()), nil)
		checkIs(t, l.Detach(t.Context()), nil)
	})
}

func TestDetachDetectsAnotherGrant(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		old := serve(t, nil)
		l := lock(t, dial(t, old.addr), "job", client.LockOptions{})
		old.recreate(t).grant(t, "job", l.Token())
		checkOtherGrant(t, l.Detach(t.Context()), sema.ErrLost)
	})
}

func TestEndingAtFrozenNodeNamesIt(t *testing.T) {
	for name, end := range map[string]func(*client.Lock, context.Context) error{
		"Unlock": (*client.Lock).Unlock, "Undo": (*client.Lock).Undo, "Detach": (*client.Lock).Detach,
	} {
		for _, limit := range []time.Duration{0, time.Second, 5 * time.Second, 10 * time.Second, time.Hour} {
			t.Run(name+" within "+limit.String(), virtual(func(t *testing.T) {
				node := serve(t, nil)
				l := lock(t, dial(t, node.addr), "job", client.LockOptions{})
				node.hang()
				err := end(l, withTimeout(t, limit))
				checkIs(t, err, sema.ErrOutcomeUnknown)
				if !strings.Contains(err.Error(), "tried "+node.addr) {
					t.Errorf("the error does not name the node: %v", err)
				}
			}))
		}
	}
}
