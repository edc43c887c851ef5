package cluster_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
)

// crashedTTL is the TTL of holders that never renew. It leaves enough time to queue waiters behind them.
const crashedTTL = 10 * time.Second

// A permitPool is the semaphore "pool" in a cluster of three nodes.
type permitPool struct {
	metricsHarness
	permits int
	client  *client.Client
}

// A permitHold is a grant that is not renewed automatically.
type permitHold struct {
	token  uint64
	weight int
}

func startPermitPool(t *testing.T, permits int) permitPool {
	t.Helper()
	h := startWithMetrics(t, 3, nil)
	return permitPool{metricsHarness: h, permits: permits, client: h.client()}
}

// hold acquires free permits for each weight. It returns the holds in the order in which they expire.
func (p permitPool) hold(ttl time.Duration, weights ...int) []permitHold {
	p.t.Helper()
	var holds []permitHold
	for _, weight := range weights {
		info := acquire(p.t, p.client.WithTerms(sema.Terms{Permits: p.permits, Weight: weight}), "pool", "holder", ttl)
		if info.Status != sema.Acquired {
			p.t.Fatalf("got %+v, want a grant", info)
		}
		holds = append(holds, permitHold{info.Token, weight})
	}
	return holds
}

// crashTogether fills the semaphore with holders whose permits expire at almost the same time.
func (p permitPool) crashTogether() {
	var wg sync.WaitGroup
	for range p.permits {
		wg.Go(func() {
			svc := p.client.WithTerms(sema.Terms{Permits: p.permits})
			if info, err := svc.Acquire(testContext(p.t), "pool", "crashed", crashedTTL); err != nil || info.Status != sema.Acquired {
				p.t.Errorf("got %+v, %v; want a grant", info, err)
			}
		})
	}
	wg.Wait()
}

// The following functions are the ways to request permits. They keep the lock if they succeed.

func (p permitPool) try(weight int) error {
	_, err := p.client.TryLock(p.t.Context(), "pool", client.LockOptions{Permits: p.permits, Weight: weight, TTL: time.Hour})
	return err
}

func (p permitPool) wait(weight int) error {
	_, err := p.client.Lock(p.t.Context(), "pool", client.LockOptions{Permits: p.permits, Weight: weight, TTL: time.Hour})
	return err
}

func (p permitPool) tryMultiLock(weight int) error {
	also := []sema.Part{{Name: "pool", Permits: p.permits, Weight: weight}}
	_, err := p.client.TryLock(p.t.Context(), fmt.Sprint("job/", rand.Uint64()), client.LockOptions{Also: also, TTL: time.Hour})
	return err
}

// request starts one request for each weight. The returned function waits for them, and requires that all succeed.
func (p permitPool) request(call func(weight int) error, weights ...int) (wait func()) {
	errs := make([]error, len(weights))
	var wg sync.WaitGroup
	for i, weight := range weights {
		wg.Go(func() { errs[i] = call(weight) })
	}
	return func() {
		p.t.Helper()
		wg.Wait()
		if failed := slices.DeleteFunc(errs, func(err error) bool { return err == nil }); len(failed) > 0 {
			p.t.Fatalf("%d of %d requests failed, the first with: %v", len(failed), len(weights), failed[0])
		}
	}
}

// queueWaiters is like request, for one waiter per permit. It returns when all of them are in the queue.
func (p permitPool) queueWaiters() (wait func()) {
	wait = p.request(p.wait, ones(p.permits)...)
	testutil.Until(p.t, "all waiters are queued", func() bool { return p.leader().Waiters() == p.permits })
	time.Sleep(time.Second) // until their entries are committed
	return wait
}

// countEvicted renews the holds, and returns how many of them are gone. It requires that these are the first ones.
func (p permitPool) countEvicted(holds []permitHold) (evicted int) {
	p.t.Helper()
	for i, h := range holds {
		switch _, err := p.client.TouchToken(testContext(p.t), "pool", h.token); {
		case err == nil:
		case !errors.Is(err, sema.ErrNotHeld):
			p.t.Fatal(err)
		case evicted < i:
			p.t.Fatalf("hold %d was evicted, but hold %d expired earlier and was not", i, evicted)
		default:
			evicted++
		}
	}
	return evicted
}

// entriesDuring returns the number of log entries with commands that are written while f runs.
func (p permitPool) entriesDuring(f func()) int {
	p.t.Helper()
	leader := p.leader()
	before := leader.LastIndex()
	f()
	time.Sleep(time.Second) // until the last entry is on the leader's disk
	entries, err := leader.CommandEntries(before)
	testutil.Must(p.t, err)
	return entries
}

func ones(n int) []int { return slices.Repeat([]int{1}, n) }

// randomWeights returns weights from 1 to 5 with the given sum.
func randomWeights(r *rand.Rand, sum int) (weights []int) {
	for sum > 0 {
		weight := 1 + r.IntN(min(5, sum))
		weights = append(weights, weight)
		sum -= weight
	}
	return weights
}

func TestConcurrentTriesGetAllExpiredPermits(t *testing.T) {
	testutil.Slow(t)
	const permits = 64
	heavy := slices.Repeat([]int{4}, permits/4)
	for name, c := range map[string]struct {
		crashed, tries []int
		try            func(permitPool, int) error
	}{
		"one permit each": {ones(permits), ones(permits), permitPool.try},
		"heavy tries":     {ones(permits), heavy, permitPool.try},
		"heavy holders":   {heavy, ones(permits), permitPool.try},
		"one holder":      {[]int{permits}, ones(permits), permitPool.try},
		"half are free":   {ones(permits / 2), ones(permits), permitPool.try},
		"multi-locks":     {ones(permits / 2), ones(permits), permitPool.tryMultiLock},
	} {
		runSimulated(t, name, func(t *testing.T) {
			p := startPermitPool(t, permits)
			p.hold(crashedTTL, c.crashed...)
			time.Sleep(crashedTTL)
			p.request(func(weight int) error { return c.try(p, weight) }, c.tries...)()
			if err := p.try(1); !errors.Is(err, sema.ErrHeld) {
				t.Errorf("a try beyond the limit: got %v, want ErrHeld", err)
			}
		})
	}
}

// Requests of random weights compete for a semaphore with live holders, expired holders and free permits, in some cases
// while the leader changes. There is enough for all of them.
func TestConcurrentRequestsEvictOnlyNecessaryHolders(t *testing.T) {
	testutil.Slow(t)
	for seed := range testutil.Scale[uint64](12, 100) {
		runSimulated(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			live := r.IntN(20)
			expired := 20 + r.IntN(60)
			free := r.IntN(10)
			first := 10 + r.IntN(expired+free-9) // the permits that each kind of request takes
			second := r.IntN(expired + free - first + 1)

			p := startPermitPool(t, live+expired+free)
			liveHolds := p.hold(time.Hour, randomWeights(r, live)...)
			expiredHolds := p.hold(crashedTTL, randomWeights(r, expired)...)
			time.Sleep(crashedTTL)

			// Multi-locks do not meet waiters, because they are refused while there is a queue.
			mixes := [][2]func(int) error{{p.try, p.wait}, {p.try, p.tryMultiLock}, {p.wait, p.wait}}
			mix := mixes[seed%3]
			leader := p.leader()
			awaitFirst := p.request(mix[0], randomWeights(r, first)...)
			awaitSecond := p.request(mix[1], randomWeights(r, second)...)
			if seed%2 == 0 {
				time.Sleep(time.Duration(r.IntN(3000)) * time.Microsecond)
				leader.HandOver()
			}
			awaitFirst()
			awaitSecond()
			time.Sleep(time.Second) // for evictions that the leader may still propose

			if got := p.countEvicted(liveHolds); got != 0 {
				t.Errorf("%d live holders were evicted", got)
			}
			necessary := 0
			for missing := first + second - free; missing > 0; necessary++ {
				missing -= expiredHolds[necessary].weight
			}
			if got := p.countEvicted(expiredHolds); got != necessary {
				t.Errorf("%d of %d expired holders were evicted, want %d", got, len(expiredHolds), necessary)
			}
		})
	}
}

func TestHopelessTryWritesNothing(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		p := startPermitPool(t, 10)
		p.hold(time.Hour, ones(6)...)
		expired := p.hold(crashedTTL, ones(4)...)
		time.Sleep(crashedTTL)
		entries := p.entriesDuring(func() {
			for range 20 {
				for _, try := range []func(int) error{p.try, p.tryMultiLock} {
					if err := try(5); !errors.Is(err, sema.ErrHeld) {
						t.Fatalf("got %v, want ErrHeld", err)
					}
				}
			}
		})
		if evicted := p.countEvicted(expired); entries != 0 || evicted != 0 {
			t.Errorf("got %d entries and %d evictions, want none", entries, evicted)
		}
	})
}

func TestWaitersGetExpiredPermitsInFewEntries(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		p := startPermitPool(t, 500)
		p.crashTogether()
		awaitGrants := p.queueWaiters()
		entries := p.entriesDuring(awaitGrants)
		t.Logf("%d entries", entries)
		if entries > 20 {
			t.Errorf("got %d entries for %d waiters, want at most 20", entries, p.permits)
		}
	})
}

func TestEvictionsDoNotFloodTheQueueWhileNothingCommits(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		p := startPermitPool(t, 200)
		p.crashTogether()
		expiry := time.Now().Add(crashedTTL)
		awaitGrants := p.queueWaiters()

		time.Sleep(time.Until(expiry) - 200*time.Millisecond)
		var resumes []func()
		for _, disk := range p.disks {
			resumes = append(resumes, disk.stall())
		}
		var longest float64
		sampleFor(4*time.Second, func(time.Duration) { longest = max(longest, p.sum("sema_queue_commands")) })
		for _, resume := range resumes {
			resume()
		}
		awaitGrants()
		// Each scan finds 200 expired holds, and there are ten scans per second.
		if longest < 200 || longest > 1000 {
			t.Errorf("the queue had up to %v commands, want 200 to 1000", longest)
		}
	})
}
