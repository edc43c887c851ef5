package client_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/server/dispatch"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport"
)

// withLocalClient runs a test in virtual time, with a real client of an in-process fake node.
func withLocalClient(t *testing.T, test func(t *testing.T, node *fakenode.Node, c *client.Client)) {
	synctest.Test(t, func(t *testing.T) {
		node := new(fakenode.Node)
		local := transport.NewLocal(transport.ServerConfig{NodeID: "fake", Backend: node})
		c := client.NewLocal(local, nil)
		defer local.Stop()
		defer c.Close()
		test(t, node, c)
	})
}

func lock(t *testing.T, c *client.Client, name string, opts client.LockOptions) *client.Lock {
	t.Helper()
	l, err := c.Lock(t.Context(), name, opts)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func unlock(t *testing.T, l *client.Lock) {
	t.Helper()
	if err := l.Unlock(context.Background()); err != nil {
		t.Errorf("unlock %s: %v", l.Name(), err)
	}
}

// renewalLog records the size and timing of renewal requests.
type renewalLog struct {
	mu    sync.Mutex
	sizes []int
	last  map[uint64]time.Time
	gaps  map[uint64]time.Duration // longest interval between two renewals, by token
}

func logRenewals(node *fakenode.Node) *renewalLog {
	ts := &renewalLog{last: map[uint64]time.Time{}, gaps: map[uint64]time.Duration{}}
	node.Intercept(func(_ context.Context, req any, apply func() error) error {
		if all, ok := req.(wire.TouchAllRequest); ok {
			ts.mu.Lock()
			defer ts.mu.Unlock()
			ts.sizes = append(ts.sizes, len(all.Holds))
			for _, h := range all.Holds {
				if last, again := ts.last[h.Token]; again {
					ts.gaps[h.Token] = max(ts.gaps[h.Token], time.Since(last))
				}
				ts.last[h.Token] = time.Now()
			}
		}
		return apply()
	})
	return ts
}

func TestOneRequestRenewsAllLocks(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		ts := logRenewals(node)
		var locks []*client.Lock
		for i := range 100 {
			locks = append(locks, lock(t, c, fmt.Sprint("lock ", i), client.LockOptions{Timeout: 30 * time.Second}))
		}
		time.Sleep(10 * time.Minute)
		for _, l := range locks {
			if err := l.Context().Err(); err != nil {
				t.Fatalf("%s: %v", l.Name(), context.Cause(l.Context()))
			}
			unlock(t, l)
		}
		ts.mu.Lock()
		defer ts.mu.Unlock()
		if n := len(ts.sizes); n < 60 || n > 67 { // every 10 s, minus up to 10% jitter
			t.Errorf("got %d renewal requests in 10 minutes, want 60 to 67", n)
		}
		for _, size := range ts.sizes {
			if size != len(locks) {
				t.Errorf("got a renewal request of unexpected size %d", size)
			}
		}
	})
}

// A lock with a short TTL causes more requests, but no extra renewals of locks with long TTLs. No
// renewal is late.
func TestRenewalFrequencyFollowsEachTTL(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		ts := logRenewals(node)
		timeouts := map[uint64]time.Duration{}
		var locks []*client.Lock
		for i, timeout := range []time.Duration{sema.MinTimeout, time.Second, 10 * time.Second, 10 * time.Second, 30 * time.Second} {
			l := lock(t, c, string(rune('a'+i)), client.LockOptions{Timeout: timeout})
			locks = append(locks, l)
			timeouts[l.Token()] = timeout
		}
		began := time.Now()
		time.Sleep(time.Minute)
		ts.mu.Lock()
		renewed := 0
		for _, size := range ts.sizes {
			renewed += size
		}
		want := 0
		for token, timeout := range timeouts {
			if gap := ts.gaps[token]; gap > timeout/3 {
				t.Errorf("TTL %v: %v between two renewals, want at most a third", timeout, gap)
			}
			want += int(time.Since(began) / (timeout / 3))
		}
		ts.mu.Unlock()
		if renewed < want || renewed > want*115/100 {
			t.Errorf("got %d renewals, want %d plus at most 15%%", renewed, want)
		}
		for _, l := range locks {
			unlock(t, l)
		}
	})
}

// A new lock with a shorter TTL does not wait for the heartbeat that is already scheduled.
func TestNewLockWithShorterTTLIsRenewedInTime(t *testing.T) {
	withLocalClient(t, func(t *testing.T, _ *fakenode.Node, c *client.Client) {
		long := lock(t, c, "long", client.LockOptions{Timeout: time.Hour})
		time.Sleep(time.Minute)
		short := lock(t, c, "short", client.LockOptions{Timeout: sema.MinTimeout})
		time.Sleep(5 * time.Second)
		if err := short.Context().Err(); err != nil {
			t.Error(context.Cause(short.Context()))
		}
		unlock(t, short)
		time.Sleep(2 * time.Hour)
		if err := long.Context().Err(); err != nil {
			t.Error(context.Cause(long.Context()))
		}
		unlock(t, long)
	})
}

// If renewals fail, a lock is lost one TTL, minus the drift margin and the wind-down, after its last
// successful request was sent.
func TestLockIsLostInTimeWithoutResponses(t *testing.T) {
	windDowns := map[time.Duration]time.Duration{0: 3 * time.Second, time.Nanosecond: 0, 10 * time.Second: 10 * time.Second}
	for option, windDown := range windDowns {
		withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
			const slow = 3 * time.Second
			node.Intercept(func(_ context.Context, _ any, apply func() error) error {
				err := apply()
				time.Sleep(slow) // the TTL runs while the response is delayed
				return err
			})
			began := time.Now()
			l := lock(t, c, "a", client.LockOptions{Timeout: 30 * time.Second, WindDown: option})
			node.Intercept(func(context.Context, any, func() error) error { return fakenode.ErrLost })
			good := began.Add(30*time.Second - sema.DriftMargin(30*time.Second))
			if d := l.Deadline().Sub(good); d < -time.Millisecond || d > time.Millisecond {
				t.Errorf("deadline is off by %v", d)
			}
			<-l.Context().Done()
			if d := time.Until(good.Add(-windDown)); d < -2*time.Millisecond || d > 2*time.Millisecond {
				t.Errorf("wind-down %v: the context was canceled %v early", windDown, d)
			}
			if cause := context.Cause(l.Context()); !errors.Is(cause, sema.ErrLost) {
				t.Errorf("context cause = %v, want ErrLost", cause)
			}
			node.Intercept(nil)
			unlock(t, l) // no other client has acquired it
		})
	}
}

// The lease counts from when a renewal was sent, not from when its response arrived.
func TestLeaseCountsFromSendingTheRenewal(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		const timeout, slow = 30 * time.Second, 1500 * time.Millisecond
		l := lock(t, c, "a", client.LockOptions{Timeout: timeout})
		var renewed time.Time
		node.Intercept(func(_ context.Context, req any, apply func() error) error {
			if _, ok := req.(wire.TouchAllRequest); !ok {
				return apply()
			}
			if !renewed.IsZero() {
				return fakenode.ErrLost // all later responses are lost
			}
			renewed = time.Now()
			err := apply()
			time.Sleep(slow)
			return err
		})
		<-l.Context().Done()
		want := renewed.Add(timeout - sema.DriftMargin(timeout) - timeout/10)
		if d := time.Until(want); d < -2*time.Millisecond || d > 2*time.Millisecond {
			t.Errorf("the context was canceled %v early", d)
		}
		node.Intercept(nil)
		unlock(t, l)
	})
}

func TestLateResponseDoesNotReviveLock(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		l := lock(t, c, "a", client.LockOptions{Timeout: 3 * time.Second})
		respond := make(chan struct{})
		node.Intercept(func(_ context.Context, req any, apply func() error) error {
			if _, ok := req.(wire.TouchAllRequest); ok {
				err := apply() // the renewal arrives in time
				<-respond      // but its response is too late
				return err
			}
			return apply()
		})
		<-l.Context().Done()
		close(respond)
		time.Sleep(time.Minute)
		if !errors.Is(context.Cause(l.Context()), sema.ErrLost) {
			t.Errorf("context cause = %v, want ErrLost", context.Cause(l.Context()))
		}
		unlock(t, l)
	})
}

func TestRevokedLockIsLostAtNextRenewal(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		l := lock(t, c, "a", client.LockOptions{Timeout: 30 * time.Second})
		other := lock(t, c, "b", client.LockOptions{Timeout: 30 * time.Second})
		node.End("a")
		began := time.Now()
		<-l.Context().Done()
		if d := time.Since(began); d > 10*time.Second || !errors.Is(context.Cause(l.Context()), sema.ErrLost) {
			t.Errorf("after %v: %v", d, context.Cause(l.Context()))
		}
		if err := other.Context().Err(); err != nil {
			t.Errorf("the other lock: %v", err)
		}
		first := l.Unlock(t.Context())
		if again := l.Unlock(t.Context()); !errors.Is(first, sema.ErrLost) || again != first {
			t.Errorf("Unlock returned %v, then %v; want ErrLost twice", first, again)
		}
		unlock(t, other)
	})
}

func TestUnlockIsIdempotent(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		l := lock(t, c, "a", client.LockOptions{})
		var wg sync.WaitGroup
		for range 10 {
			wg.Go(func() { unlock(t, l) })
		}
		wg.Wait()
		if !errors.Is(l.Context().Err(), context.Canceled) || errors.Is(context.Cause(l.Context()), sema.ErrLost) {
			t.Errorf("context cause = %v, want Canceled", context.Cause(l.Context()))
		}
		next := lock(t, c, "a", client.LockOptions{})
		unlock(t, l) // must not release the new lock
		if node.Holder("a").Token != next.Token() {
			t.Error("a repeated Unlock released the next holder's lock")
		}
		unlock(t, next)
	})
}

// If the response to Unlock is lost, a second Unlock succeeds.
func TestUnlockSucceedsAfterLostResponse(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		l := lock(t, c, "a", client.LockOptions{})
		node.Intercept(func(_ context.Context, _ any, apply func() error) error {
			_ = apply()
			return fakenode.ErrLost
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := l.Unlock(ctx); !errors.Is(err, sema.ErrOutcomeUnknown) {
			t.Fatalf("unlock: %v", err)
		}
		node.Intercept(nil)
		unlock(t, l)
	})
}

// Unlock stops trying after one TTL, because the lock has expired by then.
func TestUnlockGivesUpAfterTTL(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		l := lock(t, c, "a", client.LockOptions{Timeout: 10 * time.Second})
		node.Intercept(func(context.Context, any, func() error) error { return fakenode.ErrLost })
		began := time.Now()
		if err := l.Unlock(context.Background()); !errors.Is(err, sema.ErrOutcomeUnknown) || time.Since(began) > 11*time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		node.Intercept(nil)
		unlock(t, l)
	})
}

// Unlock releases the lock even if its context is done, so that other clients need not wait for the TTL
// just because a caller went away.
func TestUnlockReleasesDespiteDoneContext(t *testing.T) {
	for _, tt := range []struct {
		name string
		ctx  func(parent context.Context) (context.Context, context.CancelFunc)
	}{
		{"already canceled", func(ctx context.Context) (context.Context, context.CancelFunc) {
			ctx, cancel := context.WithCancel(ctx)
			cancel()
			return ctx, cancel
		}},
		{"already expired", func(ctx context.Context) (context.Context, context.CancelFunc) {
			return context.WithDeadline(ctx, time.Now().Add(-time.Second))
		}},
		{"canceled during the call", func(ctx context.Context) (context.Context, context.CancelFunc) {
			ctx, cancel := context.WithCancel(ctx)
			time.AfterFunc(100*time.Millisecond, cancel)
			return ctx, cancel
		}},
		{"expires during the call", func(ctx context.Context) (context.Context, context.CancelFunc) {
			return context.WithTimeout(ctx, 100*time.Millisecond)
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
				l := lock(t, c, "a", client.LockOptions{})
				slowDown(node, time.Second)
				ctx, cancel := tt.ctx(t.Context())
				defer cancel()
				began := time.Now()
				if err := l.Unlock(ctx); err != nil {
					t.Errorf("unlock: %v", err)
				}
				if held := node.Holder("a"); held.Token != 0 || time.Since(began) > 5*time.Second {
					t.Errorf("after %v the holder is %q, want a free semaphore within 5s", time.Since(began), held.Owner)
				}
			})
		})
	}
}

// If its context is done and there is no leader, Unlock gives up quickly and renewal stops.
func TestUnlockWithDoneContextGivesUpWithoutLeader(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		ts := logRenewals(node)
		l := lock(t, c, "a", client.LockOptions{})
		short := lock(t, c, "b", client.LockOptions{Timeout: time.Second})
		node.Intercept(func(context.Context, any, func() error) error { return &sema.NotLeaderError{} })
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		for l, most := range map[*client.Lock]time.Duration{l: 5 * time.Second, short: time.Second} {
			began := time.Now()
			err := l.Unlock(ended)
			if !errors.Is(err, context.Canceled) || !errors.Is(err, sema.ErrNoLeader) || l.Context().Err() == nil {
				t.Errorf("Unlock = %v and context error = %v, want both canceled", err, l.Context().Err())
			}
			if d := time.Since(began); d > most+time.Second {
				t.Errorf("Unlock took %v, want at most %v", d, most)
			}
		}
		time.Sleep(time.Minute)
		ts.mu.Lock()
		defer ts.mu.Unlock()
		if len(ts.sizes) != 0 {
			t.Errorf("got %d renewal requests after Unlock, want 0", len(ts.sizes))
		}
		node.Intercept(nil)
		unlock(t, l)
	})
}

// A lock that was granted after a long wait is renewed in time, even with a long WindDown.
func TestLockIsRenewedInTimeAfterLongWait(t *testing.T) {
	withLocalClient(t, func(t *testing.T, _ *fakenode.Node, c *client.Client) {
		first := lock(t, c, "a", client.LockOptions{})
		time.AfterFunc(9*time.Second, func() { unlock(t, first) })
		second := lock(t, c, "a", client.LockOptions{Timeout: 30 * time.Second, WindDown: 15 * time.Second})
		time.Sleep(time.Minute)
		if err := second.Context().Err(); err != nil {
			t.Errorf("lost the lock in a healthy cluster: %v", context.Cause(second.Context()))
		}
		unlock(t, second)
	})
}

// A lock with a short TTL is acquired while a renewal request for a long TTL hangs. The new lock is
// still renewed in time.
func TestHangingRenewalDoesNotStarveShortTTL(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		hung := make(chan struct{}, 1)
		long := lock(t, c, "long", client.LockOptions{Timeout: 3 * time.Minute})
		node.Intercept(func(ctx context.Context, req any, apply func() error) error {
			if all, ok := req.(wire.TouchAllRequest); ok && len(all.Holds) == 1 && all.Holds[0].Name == "long" {
				select {
				case hung <- struct{}{}:
				default:
				}
				<-ctx.Done()
				return fakenode.ErrLost
			}
			return apply()
		})
		<-hung
		short := lock(t, c, "short", client.LockOptions{Timeout: time.Second})
		time.Sleep(30 * time.Second)
		if err := short.Context().Err(); err != nil {
			t.Errorf("lost the lock with the short TTL: %v", context.Cause(short.Context()))
		}
		node.Intercept(nil)
		unlock(t, short)
		unlock(t, long)
	})
}

// slowDown delays every request by d, or until its context is done.
func slowDown(node *fakenode.Node, d time.Duration) {
	node.Intercept(func(ctx context.Context, _ any, apply func() error) error {
		select {
		case <-time.After(d):
			return apply()
		case <-ctx.Done():
			return ctx.Err()
		}
	})
}

// A constant stream of short-lived locks with a shorter TTL must not keep canceling the renewal of a
// long-lived lock.
func TestLockChurnDoesNotStarveRenewal(t *testing.T) {
	testutil.Slow(t)
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		slowDown(node, 50*time.Millisecond)
		long := lock(t, c, "long", client.LockOptions{Timeout: 3 * time.Second})
		ctx, cancel := context.WithTimeout(t.Context(), testutil.Scale(7*time.Second, 30*time.Second))
		defer cancel()
		var workers sync.WaitGroup
		for i := range 20 {
			workers.Go(func() {
				time.Sleep(time.Duration(i) * 5 * time.Millisecond)
				for ctx.Err() == nil {
					if l, err := c.TryLock(ctx, fmt.Sprint(i), client.LockOptions{Timeout: 2 * time.Second}); err == nil {
						time.Sleep(100 * time.Microsecond)
						_ = l.Unlock(context.Background())
					}
				}
			})
		}
		workers.Wait()
		if err := long.Context().Err(); err != nil {
			t.Errorf("lost the lock in a healthy cluster: %v", context.Cause(long.Context()))
		}
		unlock(t, long)
	})
}

// Slow responses are accepted if the TTL leaves time for them.
func TestRenewalToleratesSlowResponses(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		slowDown(node, 200*time.Millisecond)
		l := lock(t, c, "a", client.LockOptions{Timeout: time.Second})
		time.Sleep(time.Minute)
		if err := l.Context().Err(); err != nil {
			t.Errorf("lost the lock in a healthy cluster: %v", context.Cause(l.Context()))
		}
		unlock(t, l)
	})
}

// One renewal is slow, as during an election. The next one must still arrive before the lease expires.
func TestSlowRenewalLeavesTimeForTheNext(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		l := lock(t, c, "a", client.LockOptions{Timeout: time.Second})
		var touches atomic.Int64
		node.Intercept(func(_ context.Context, req any, apply func() error) error {
			time.Sleep(100 * time.Millisecond)
			if _, ok := req.(wire.TouchAllRequest); ok {
				if touches.Add(1) == 1 {
					time.Sleep(500 * time.Millisecond)
				}
			}
			return apply()
		})
		time.Sleep(10 * time.Second)
		if err := l.Context().Err(); err != nil {
			t.Errorf("lost the lock after %d renewals: %v", touches.Load(), context.Cause(l.Context()))
		}
		unlock(t, l)
	})
}

func TestLockWaitsUntilGrantOrTimeout(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		first := lock(t, c, "a", client.LockOptions{Owner: "first"})
		var held *sema.HeldError
		if _, err := c.TryLock(t.Context(), "a", client.LockOptions{}); !errors.As(err, &held) || held.Info.Owner != "first" {
			t.Errorf("TryLock = %v, want a HeldError", err)
		}
		began := time.Now()
		_, err := c.Lock(t.Context(), "a", client.LockOptions{Wait: 5 * time.Second})
		if !errors.As(err, &held) || held.Info.Owner != "first" || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Lock with Wait = %v, want a HeldError with DeadlineExceeded", err)
		}
		if d := time.Since(began); d != 5*time.Second || len(node.Line("a")) != 0 {
			t.Errorf("waited %v and left queue %v, want 5s and an empty queue", d, node.Line("a"))
		}
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		if _, err = c.Lock(ctx, "a", client.LockOptions{}); !errors.Is(err, context.Canceled) || errors.Is(err, sema.ErrHeld) {
			t.Errorf("canceled Lock = %v, want Canceled", err)
		}
		time.AfterFunc(time.Minute, func() { unlock(t, first) })
		second := lock(t, c, "a", client.LockOptions{Owner: "second", Wait: time.Hour})
		if d := time.Until(second.Deadline()); d < 29*time.Second {
			t.Errorf("the lock is valid for %v after a long wait, want at least 29s", d)
		}
		unlock(t, second)
	})
}

// The error at the deadline names the holder, and does not claim that the node failed to respond.
func TestDeadlineErrorNamesHolder(t *testing.T) {
	for what, call := range map[string]func(context.Context, *client.Client) error{
		"lock": func(ctx context.Context, c *client.Client) error {
			_, err := c.Lock(ctx, "a", client.LockOptions{})
			return err
		},
		"acquire wait": func(ctx context.Context, c *client.Client) error {
			_, err := c.AcquireWait(ctx, "a", "b", time.Minute, nil)
			return err
		},
		"isolate": func(ctx context.Context, c *client.Client) error {
			_, err := sema.Isolate(ctx, c, "a", "b", func(context.Context, sema.Info) (int, error) { return 0, nil }, sema.IsolateOptions{})
			return err
		},
	} {
		for _, unary := range []bool{false, true} {
			runVirtual(t, func(t *testing.T) {
				node := serve(t, nil)
				lock(t, dial(t, node.addr), "a", client.LockOptions{Owner: "host-a"})
				ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
				defer cancel()
				err := call(ctx, dialWith(t, client.Config{Endpoints: []string{node.addr}, Unary: unary}))
				if !errors.Is(err, sema.ErrHeld) || !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "held by host-a") || strings.Contains(err.Error(), "no response") {
					t.Errorf("%s, unary %v: %v", what, unary, err)
				}
			})
		}
	}
}

// A node that reported a queue position has responded, even if the client then fails to leave the
// queue.
func TestQueuePositionCountsAsResponse(t *testing.T) {
	for _, unary := range []bool{false, true} {
		runVirtual(t, func(t *testing.T) {
			node := serve(t, nil)
			mustAcquire(t, dial(t, node.addr), "a")
			node.Intercept(func(_ context.Context, req any, apply func() error) error {
				if _, release := req.(wire.ReleaseRequest); release {
					return &sema.NotLeaderError{}
				}
				return apply()
			})
			c := dialWith(t, client.Config{Endpoints: []string{node.addr}, Unary: unary})
			_, err := c.Lock(t.Context(), "a", client.LockOptions{Wait: time.Minute})
			if !errors.Is(err, sema.ErrOutcomeUnknown) || strings.Contains(err.Error(), "no response") || !strings.Contains(err.Error(), "queued") {
				t.Errorf("unary %v, waiting for a minute: %v", unary, err)
			}
		})
	}
}

// Canceling the context passed to Lock cancels the lock's context, but the lock stays held until
// Unlock.
func TestCanceledContextDoesNotReleaseLock(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		ctx, cancel := context.WithCancel(t.Context())
		l, err := c.Lock(ctx, "a", client.LockOptions{})
		if err != nil {
			t.Fatal(err)
		}
		cancel()
		if err := l.Context().Err(); !errors.Is(err, context.Canceled) {
			t.Errorf("context error = %v, want Canceled", err)
		}
		time.Sleep(10 * time.Minute)
		if node.Holder("a").UpdatedAt.Before(time.Now().Add(-11 * time.Second)) {
			t.Error("the lock is no longer renewed")
		}
		unlock(t, l)
	})
}

func TestLocksAreLostInTimeAfterClose(t *testing.T) {
	withLocalClient(t, func(t *testing.T, _ *fakenode.Node, c *client.Client) {
		l := lock(t, c, "a", client.LockOptions{Timeout: 30 * time.Second})
		time.Sleep(20 * time.Second) // long enough for two renewals
		c.Close()
		began := time.Now()
		<-l.Context().Done()
		if d := time.Since(began); d > 30*time.Second || !errors.Is(context.Cause(l.Context()), sema.ErrLost) {
			t.Errorf("after %v: %v", d, context.Cause(l.Context()))
		}
		if err := l.Unlock(t.Context()); !errors.Is(err, sema.ErrClosed) {
			t.Errorf("unlock after close: %v", err)
		}
		if _, err := c.Lock(t.Context(), "b", client.LockOptions{}); !errors.Is(err, sema.ErrClosed) {
			t.Errorf("lock after close: %v", err)
		}
	})
}

// After Close, the client no longer watches for suspensions, so the leases must detect them on their
// own.
func TestLocksDetectSuspensionAfterClose(t *testing.T) {
	withLocalClient(t, func(t *testing.T, _ *fakenode.Node, c *client.Client) {
		l := lock(t, c, "a", client.LockOptions{Timeout: time.Hour})
		over := l.Context().Done() // calling Done again would check the clocks
		c.Close()
		l.SimulateSuspension()
		began := time.Now()
		<-over
		if d := time.Since(began); d > 2*time.Second {
			t.Errorf("the context was canceled after %v, want at most 2s", d)
		}
	})
}

func TestLockRejectsInvalidOptions(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		for _, opts := range []client.LockOptions{
			{Timeout: time.Millisecond},
			{Timeout: 8 * 24 * time.Hour},
			{Owner: "a\nb"},
			{Wait: -1},
			{WindDown: -1},
			{Timeout: 10 * time.Second, WindDown: 6 * time.Second},
		} {
			if _, err := c.Lock(t.Context(), "a", opts); !errors.Is(err, sema.ErrInvalid) {
				t.Errorf("%+v: %v", opts, err)
			}
			if _, err := c.TryLock(t.Context(), "a", opts); !errors.Is(err, sema.ErrInvalid) {
				t.Errorf("%+v: %v", opts, err)
			}
		}
		if _, err := c.Lock(t.Context(), "", client.LockOptions{}); !errors.Is(err, sema.ErrInvalid) {
			t.Errorf("no name: %v", err)
		}
		if n := len(node.Requests()); n != 0 {
			t.Errorf("sent %d requests, want 0", n)
		}
	})
}

// Many locks are renewed in few requests, none of which exceeds the message size limit.
func TestRenewalRequestsRespectMessageSize(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		ts := logRenewals(node)
		long := make([]byte, sema.MaxNameBytes-3)
		for i := range long {
			long[i] = 'x'
		}
		var locks []*client.Lock
		for i := range 4000 { // 2 MB of names
			locks = append(locks, lock(t, c, string(long)+string([]byte{'a' + byte(i%16), 'a' + byte(i/16%16), 'a' + byte(i/256)}), client.LockOptions{}))
		}
		time.Sleep(11 * time.Second)
		ts.mu.Lock()
		sizes := ts.sizes
		ts.mu.Unlock()
		total := 0
		for _, size := range sizes {
			if total += size; size*(sema.MaxNameBytes+24) > wire.MaxMessageBytes {
				t.Errorf("got a renewal request of unexpected size %d", size)
			}
		}
		if total != len(locks) || len(sizes) > 4 {
			t.Errorf("got %d requests with %d locks, want at most 4 with all locks", len(sizes), total)
		}
		for _, l := range locks {
			unlock(t, l)
		}
	})
}

// If a node has no capacity for another waiter, Lock fails immediately and leaves nothing behind.
func TestLockFailsImmediatelyAtWaiterCapacity(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		node := new(testNode)
		addr, kill, err := start("127.0.0.1:0", transport.ServerConfig{NodeID: "n1", Backend: node, Waits: dispatch.NewWaits("n1", 1)})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(kill)
		mustAcquire(t, dial(t, addr), "a")
		c := dial(t, addr)
		before := len(node.Requests())
		_, locked := c.Lock(withTimeout(t, testutil.Timeout), "a", client.LockOptions{})
		_, waited := c.AcquireWait(withTimeout(t, testutil.Timeout), "a", "me", timeout, nil)
		for what, err := range map[string]error{"Lock": locked, "AcquireWait": waited} {
			if _, ok := errors.AsType[*sema.FullError](err); !ok || !errors.Is(err, sema.ErrLimit) || errors.Is(err, sema.ErrOutcomeUnknown) {
				t.Errorf("%s: %v", what, err)
			}
		}
		if received := node.Requests()[before:]; len(received) != 0 {
			t.Errorf("the backend got %+v, want no requests", received)
		}
		if _, err := c.TryLock(withTimeout(t, testutil.Timeout), "b", client.LockOptions{}); err != nil {
			t.Errorf("TryLock: %v", err)
		}
	})
}
