package testcluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// withRoundTrip returns the options of a cluster in which every round trip takes rtt.
func withRoundTrip(rtt time.Duration) Options {
	return Options{MinLatency: rtt / 2, MaxLatency: rtt / 2, ElectionTimeout: 10 * rtt}
}

// acquireLocks acquires n locks whose names are padded to nameBytes.
func acquireLocks(t *testing.T, cl *Client, n, nameBytes int, ttl time.Duration) []*client.Lock {
	t.Helper()
	const workers = 1000
	locks := make([]*client.Lock, n)
	var wg sync.WaitGroup
	for w := range workers {
		wg.Go(func() {
			for i := w; i < n; i += workers {
				name := fmt.Sprint(i)
				var err error
				if locks[i], err = cl.TryLock(t.Context(), name+strings.Repeat("x", nameBytes-len(name)), client.LockOptions{Timeout: ttl}); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	if wg.Wait(); t.Failed() {
		t.FailNow()
	}
	return locks
}

func countLost(locks []*client.Lock) (lost int) {
	for _, l := range locks {
		if l.Context().Err() != nil {
			lost++
		}
	}
	return lost
}

// lostByLargeClient returns how many locks a client loses in a healthy cluster, if renewing them one
// log entry at a time would take longer than the timeout of a try.
func lostByLargeClient(t *testing.T, n, nameBytes int) (lost int) {
	const ttl = 10 * time.Second
	Run(t, withRoundTrip(200*time.Millisecond), func(t *testing.T, c *Cluster) {
		locks := acquireLocks(t, c.Client(), n, nameBytes, ttl)
		time.Sleep(2 * ttl)
		lost = countLost(locks)
	})
	return lost
}

func TestLargeClientKeepsLocksWithDistantNodes(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	if lost := lostByLargeClient(t, 2500, sema.MaxNameBytes); lost > 0 {
		t.Errorf("lost %d locks whose names exceed one message", lost)
	}
	if !testutil.LongEnabled() {
		return
	}
	if lost := lostByLargeClient(t, 6000, 8); lost > 0 {
		t.Errorf("lost %d locks with short names", lost)
	}
}

// bulkRenewal acquires a lock and returns a request that renews it n times.
func bulkRenewal(t *testing.T, c *Cluster, name string, n int) wire.TouchAllRequest {
	t.Helper()
	info, err := c.Client().Acquire(t.Context(), name, "owner", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	return wire.TouchAllRequest{Holds: slices.Repeat([]wire.HoldID{{Name: name, Token: info.Token}}, n)}
}

// renewedPrefix returns the number of outcomes before the first error.
func renewedPrefix(outcomes []wire.TouchOutcome) (n int) {
	for n < len(outcomes) && outcomes[n].Err == nil {
		n++
	}
	return n
}

// Released clients put as many locks into a request as fit, and wait for one try.
func TestLeaderPipelinesBulkRenewal(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	Run(t, withRoundTrip(100*time.Millisecond), func(t *testing.T, c *Cluster) {
		req := bulkRenewal(t, c, "a", 25_000)
		outcomes, err := c.Client().Backend().TouchAll(expiringContext(t, 2*client.DefaultTryTimeout), req)
		if n := renewedPrefix(outcomes); n != len(req.Holds) {
			t.Errorf("renewed %d of %d locks: %v", n, len(req.Holds), err)
		}
	})
}

func expiringContext(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func TestBulkRenewalReturnsPartialResultBeforeDeadline(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	const rtt = 20 * time.Millisecond
	Run(t, withRoundTrip(rtt), func(t *testing.T, c *Cluster) {
		req := bulkRenewal(t, c, "a", wire.MaxTouches)
		ctx := expiringContext(t, 8*rtt)
		outcomes, err := c.Leader().Backend().TouchAll(ctx, req)
		n := renewedPrefix(outcomes)
		if err != nil || ctx.Err() != nil || n == 0 || n == len(req.Holds) {
			t.Fatalf("renewed %d of %d locks: %v, %v", n, len(req.Holds), err, ctx.Err())
		}
		for _, o := range outcomes[n:] {
			if !errors.Is(o.Err, sema.ErrOverloaded) {
				t.Fatalf("a lock that was not renewed has the outcome %v", o.Err)
			}
		}
	})
}

func TestBulkRenewalsDoNotStarveOtherRequests(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	const rtt = 20 * time.Millisecond
	Run(t, withRoundTrip(rtt), func(t *testing.T, c *Cluster) {
		huge := bulkRenewal(t, c, "a", 20_000)
		leader := c.Leader().Backend()
		var wg sync.WaitGroup
		defer wg.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for range 6 {
			wg.Go(func() { _, _ = leader.TouchAll(ctx, huge) })
		}
		time.Sleep(rtt)
		for n, limit := range map[int]time.Duration{1: 4 * rtt, 1000: 8 * rtt} {
			began := time.Now()
			outcomes, err := leader.TouchAll(ctx, wire.TouchAllRequest{Holds: huge.Holds[:n]})
			if took := time.Since(began); renewedPrefix(outcomes) != n || took > limit {
				t.Errorf("renewing %d locks took %v, want at most %v: %v", n, took, limit, err)
			}
		}
	})
}

// The request must return although its entries can never be committed, and must not report them as renewed.
func TestBulkRenewalEndsWithLeadership(t *testing.T) {
	t.Parallel()
	Run(t, withRoundTrip(20*time.Millisecond), func(t *testing.T, c *Cluster) {
		req := bulkRenewal(t, c, "a", 20_000)
		leader := c.Leader()
		c.Isolate(leader.ID())
		outcomes, err := leader.Backend().TouchAll(t.Context(), req)
		if err != nil || len(outcomes) != len(req.Holds) {
			t.Fatalf("%d outcomes, %v", len(outcomes), err)
		}
		if first := outcomes[0].Err; !errors.Is(first, sema.ErrOutcomeUnknown) {
			t.Errorf("the first outcome is %v", first)
		}
		if last := outcomes[len(outcomes)-1].Err; !errors.Is(last, sema.ErrNotLeader) {
			t.Errorf("the last outcome is %v", last)
		}
		c.Heal()
	})
}
