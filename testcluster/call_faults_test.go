package testcluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/testcluster/internal/callfault"
)

const s = "a semaphore"

// faultyClient is a client whose every call suffers a fault. The observer has no faults, and checks the
// effects of those calls.
type faultyClient struct {
	t        *testing.T
	c        *Cluster
	cl       *Client
	observer *Client
	fault    *callfault.Fault
	lift     func()
}

func withFault(t *testing.T, fault *callfault.Fault, test func(t *testing.T, h *faultyClient)) {
	t.Helper()
	t.Parallel()
	fault.Chance = 1
	Run(t, Options{ElectionTimeout: 2 * time.Second}, func(t *testing.T, c *Cluster) {
		h := &faultyClient{t: t, c: c, cl: c.Client(), observer: c.Client(), fault: fault}
		c.Leader()
		h.lift = h.cl.calls.Add(fault)
		test(t, h)
	})
}

// holder returns the current holder's token, or 0 if the lock is free.
func (h *faultyClient) holder() uint64 {
	h.t.Helper()
	info, err := h.observer.Get(h.t.Context(), s)
	if err != nil && !errors.Is(err, sema.ErrNotFound) {
		h.t.Fatal(err)
	}
	return info.Token
}

// waitForFaults waits until the fault has affected the given number of calls.
func (h *faultyClient) waitForFaults(times int64) {
	h.t.Helper()
	h.c.Eventually("the fault has affected enough calls", func() error {
		if h.fault.Count() < times {
			return errors.New("too few calls were affected")
		}
		return nil
	})
}

func (h *faultyClient) mustAcquire(svc sema.Service, timeout time.Duration) sema.Info {
	h.t.Helper()
	info, err := svc.Acquire(h.t.Context(), s, "owner", timeout)
	if err != nil || info.Status != sema.Acquired {
		h.t.Fatalf("acquiring: status %v, error %v", info.Status, err)
	}
	return info
}

// However many responses are lost, the client retries the same attempt and receives the original grant.
func TestRetriesAfterLostResponsesAreGrantedOnce(t *testing.T) {
	testutil.Slow(t)
	for _, c := range []struct {
		name    string
		acquire func(ctx context.Context, cl *Client) (sema.Info, error)
	}{
		{"without waiting", func(ctx context.Context, cl *Client) (sema.Info, error) {
			return cl.Acquire(ctx, s, "owner", time.Minute)
		}},
		{"waiting", func(ctx context.Context, cl *Client) (sema.Info, error) {
			return cl.AcquireWait(ctx, s, "owner", time.Minute, nil)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			withFault(t, &callfault.Fault{Kind: callfault.DropResponse}, func(t *testing.T, h *faultyClient) {
				var info sema.Info
				done := make(chan error, 1)
				go func() {
					var err error
					info, err = c.acquire(t.Context(), h.cl)
					done <- err
				}()
				h.waitForFaults(1)
				granted := h.holder()
				h.waitForFaults(3)
				if again := h.holder(); granted == 0 || again != granted {
					t.Errorf("the observer saw token %d, then %d", granted, again)
				}
				h.lift()
				if err := <-done; err != nil || info.Status != sema.Acquired || info.Token != granted {
					t.Errorf("got status %v, token %d, error %v; want a grant with token %d", info.Status, info.Token, err, granted)
				}
				if err := h.cl.Release(t.Context(), s); err != nil {
					t.Error(err)
				}
				if token := h.holder(); token != 0 {
					t.Errorf("after the release, the lock is held with token %d", token)
				}
			})
		})
	}
}

// If no response arrives, the call fails with an unknown outcome, although the lock was granted.
func TestLostResponseMeansUnknownOutcome(t *testing.T) {
	withFault(t, &callfault.Fault{Kind: callfault.DropResponse}, func(t *testing.T, h *faultyClient) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if _, err := h.cl.Acquire(ctx, s, "owner", time.Minute); !errors.Is(err, sema.ErrOutcomeUnknown) {
			t.Errorf("error %v, want %v", err, sema.ErrOutcomeUnknown)
		}
		if h.holder() == 0 {
			t.Error("the lock is free, want it held")
		}
		h.lift()
		if err := h.cl.Release(t.Context(), s); err != nil || h.holder() != 0 {
			t.Errorf("Release returned %v and left token %d, want the lock free", err, h.holder())
		}
	})
}

// The fault drops only responses to calls that modify the state.
func TestResponsesToReadsAreNotDropped(t *testing.T) {
	withFault(t, &callfault.Fault{Kind: callfault.DropResponse}, func(t *testing.T, h *faultyClient) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if _, err := h.cl.Get(ctx, s); !errors.Is(err, sema.ErrNotFound) {
			t.Errorf("error %v, want %v", err, sema.ErrNotFound)
		}
		if _, err := h.cl.Status(ctx); err != nil {
			t.Error(err)
		}
		if n := h.fault.Count(); n != 0 {
			t.Errorf("%d responses were dropped, want 0", n)
		}
	})
}

// Copies of a client's earlier calls arrive both while another client holds the lock and while it is
// free. They must change nothing.
func TestLateCopiesHaveNoEffect(t *testing.T) {
	testutil.Slow(t)
	for _, c := range []struct {
		name    string
		acquire func(t *testing.T, h *faultyClient) error
	}{
		{"without waiting", func(_ *testing.T, h *faultyClient) error { h.mustAcquire(h.cl, time.Minute); return nil }},
		{"waiting", func(t *testing.T, h *faultyClient) error {
			_, err := h.cl.AcquireWait(t.Context(), s, "owner", time.Minute, nil)
			return err
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			withFault(t, &callfault.Fault{Kind: callfault.Duplicate, MaxDelay: 10 * time.Second}, func(t *testing.T, h *faultyClient) {
				for range 5 {
					if err := c.acquire(t, h); err != nil {
						t.Fatal(err)
					}
					if _, err := h.cl.Touch(t.Context(), s); err != nil {
						t.Fatal(err)
					}
					if err := h.cl.Release(t.Context(), s); err != nil {
						t.Fatal(err)
					}
				}
				h.lift()
				if n := h.fault.Count(); n != 15 {
					t.Errorf("%d calls were copied, want 15", n)
				}
				hold := h.mustAcquire(h.observer, 10*time.Minute)
				<-time.After(5 * time.Second) // about half of the copies have arrived
				seen, err := h.observer.Get(t.Context(), s)
				if err != nil || seen.Token != hold.Token || !seen.ExpiresAt.Equal(hold.ExpiresAt) {
					t.Errorf("the lock %+v\nchanged to %+v, error %v", hold, seen, err)
				}
				if err := h.observer.Release(t.Context(), s); err != nil {
					t.Fatal(err)
				}
				for range 10 {
					<-time.After(time.Second)
					if token := h.holder(); token != 0 {
						t.Fatalf("a late copy acquired the lock with token %d", token)
					}
				}
			})
		})
	}
}

// A rejection is not in the log, so a copy of the acquire would be a new request.
// docs/reference/exceptions.md#idempotent-retries documents this exception.
func TestRejectedAcquiresAreNotCopied(t *testing.T) {
	withFault(t, &callfault.Fault{Kind: callfault.Duplicate, MaxDelay: 10 * time.Second}, func(t *testing.T, h *faultyClient) {
		h.mustAcquire(h.observer, time.Minute)
		info, err := h.cl.Acquire(t.Context(), s, "owner", time.Minute)
		if err != nil || info.Status != sema.OwnedBySomeoneElse || h.fault.Count() != 0 {
			t.Errorf("status %v, error %v; %d copies", info.Status, err, h.fault.Count())
		}
	})
}

func TestDelayedCallsTakeEffect(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	withFault(t, &callfault.Fault{Kind: callfault.Delay, MaxDelay: 1500 * time.Millisecond}, func(t *testing.T, h *faultyClient) {
		began := time.Now()
		for range 20 {
			h.mustAcquire(h.cl, time.Minute)
			if err := h.cl.Release(t.Context(), s); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(began); took < 10*time.Second || took > 2*time.Minute {
			t.Errorf("40 calls, each up to 1.5 s late, took %v", took)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if _, err := h.cl.Acquire(ctx, s, "owner", time.Minute); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("call delayed past its deadline: error %v, want %v", err, context.DeadlineExceeded)
		}
	})
}

// A call fault affects one client, and only until it is removed. Closing the client cancels delayed
// copies.
func TestCallFaultsAffectOneClient(t *testing.T) {
	withFault(t, &callfault.Fault{Kind: callfault.Duplicate, MaxDelay: time.Hour}, func(t *testing.T, h *faultyClient) {
		h.mustAcquire(h.observer, time.Minute)
		if n := h.fault.Count(); n != 0 {
			t.Errorf("%d calls of another client were copied", n)
		}
		if err := h.observer.Release(t.Context(), s); err != nil {
			t.Fatal(err)
		}
		h.mustAcquire(h.cl, time.Minute)
		h.lift()
		h.lift() // a second call does nothing
		if err := h.cl.Release(t.Context(), s); err != nil {
			t.Fatal(err)
		}
		if n := h.fault.Count(); n != 1 {
			t.Errorf("%d calls were copied, want 1", n)
		}
		began := time.Now()
		if h.cl.calls.Close(); time.Since(began) > callfault.CopyTimeout {
			t.Errorf("Close took %v", time.Since(began))
		}
	})
}
