//go:build linux

package conformance

import (
	"slices"
	"time"

	"github.com/semanode/sema/tests/conformance/internal/nodes"
	"github.com/semanode/sema/tests/conformance/protocol"
)

const (
	workersPerClient = 3
	roundsPerWorker  = 4
	maxWork          = 30 * time.Millisecond
)

// workers returns functions that use one client to acquire and release a lock repeatedly.
func (c *client) workers(name string, opts options) []func() {
	return slices.Repeat([]func(){func() {
		for range roundsPerWorker {
			a := c.acquire(name, opts).awaitAcquired()
			c.scene.sleep(c.scene.random(maxWork))
			a.release()
		}
	}}, workersPerClient)
}

// contention: workers in two processes compete for a lock with the given number of permits.
func contention(permits int) func(*scene) {
	return func(s *scene) {
		opts := options{permits: permits}
		s.concurrently(slices.Concat(s.newClient().workers(job, opts), s.newClientIn(s.startDriver()).workers(job, opts))...)
		s.awaitFallback()
	}
}

// contentionAcrossFailover: the leader is killed while workers compete for a lock.
func contentionAcrossFailover(s *scene) {
	c := s.newClient()
	first := c.acquire(job, options{}).awaitAcquired()
	killLeader := func() {
		last := c.acquire(job, options{}).awaitQueued() // is pending or holds the lock during the failover
		first.release()
		s.sleep(s.random(2 * maxWork))
		s.must(s.cluster.Kill(s.ctx))
		last.release()
	}
	s.concurrently(append(c.workers(job, options{}), killLeader)...)
}

// fifo: waiters of the same client, of different clients and over HTTP get the lock in the order of their arrival.
func fifo(s *scene) {
	one := s.newClient()
	other := s.newClient()
	queue := []*acquisition{
		one.acquire(job, options{}).awaitAcquired(),
		one.acquire(job, options{}).awaitQueued(),
		other.acquire(job, options{}).awaitQueued(),
		s.rival(job).awaitQueued(),
		one.acquire(job, options{}).awaitQueued(),
	}
	other.acquire(job, options{tryOnce: true}).awaitOutcome(protocol.Busy)
	s.releaseAll(queue)
}

// freePermits: concurrent acquires of a semaphore with enough free permits do not wait for each other's responses.
func freePermits(s *scene) {
	c := s.newClient()
	opts := options{permits: c.burstSize(), owner: marked}
	fault := s.network().Inject(onlyMarked(stallResponses))
	burst := make([]*acquisition, opts.permits)
	for i := range burst {
		burst[i] = c.acquire(job, opts)
	}
	s.awaitLock(job, "all permits taken before the first response", func(l nodes.Lock) bool { return len(l.Holders) == len(burst) })
	s.awaitHit(fault)
	s.network().Heal()

	for _, a := range burst {
		a.awaitAcquired()
	}
	s.releaseAll(burst)
}

// expiredPermits: all holders of a semaphore have expired, and as many concurrent tries each get a permit. A client
// without a single try waits instead.
func expiredPermits(s *scene) {
	c := s.newClient()
	opts := options{permits: c.burstSize(), tryOnce: !s.config.AlwaysQueues, owner: marked}
	for range opts.permits {
		s.must(s.cluster.Observer().AbandonPermit(s.ctx, job, "crashed", opts.permits))
	}
	s.awaitLock(job, "all permits taken and expired", func(l nodes.Lock) bool {
		anyLive := slices.ContainsFunc(l.Holders, func(h nodes.Holder) bool { return !h.Expired })
		return len(l.Holders) == opts.permits && !anyLive
	})

	// The tries are held back, so that they reach the node together.
	fault := s.network().Inject(onlyMarked(stallRequests))
	burst := make([]*acquisition, opts.permits)
	for i := range burst {
		burst[i] = c.acquire(job, opts)
	}
	s.awaitHit(fault)
	s.sleep(stopDelay) // time for the other tries to follow the first
	s.network().Heal()

	for _, a := range burst {
		a.awaitAcquired()
	}
	s.releaseAll(burst)
}

// semaphoreFIFO: acquires of a full semaphore join its queue in the order of their calls, even if the request of the
// first one is slow. The permits are held by the same client, or by another process.
func semaphoreFIFO(s *scene) {
	const permits, waiters = 3, 5
	c := s.newClient()
	for _, holder := range []*client{c, s.newClientIn(s.startDriver())} {
		name := s.uniqueID(job)
		opts := options{permits: permits}
		var holders []*acquisition
		for range permits {
			holders = append(holders, holder.acquire(name, opts).awaitAcquired())
		}

		fault := s.network().Inject(onlyMarked(stallRequests))
		queue := []*acquisition{c.acquire(name, options{permits: permits, owner: marked})}
		for c.driver.Supports(protocol.FeatureOrdered) && len(queue) < waiters {
			queue = append(queue, c.acquire(name, opts))
		}
		s.awaitHit(fault)
		s.sleep(stopDelay) // time for the others to overtake the first
		s.network().Heal()
		for _, a := range queue {
			a.awaitQueued()
		}
		for len(queue) < waiters {
			queue = append(queue, c.acquire(name, opts).awaitQueued())
		}

		s.requireQueue(0, queue...)
		s.releaseAll(append(holders, queue...))
	}
}

// lockWithinItself: a block that waits for its own lock learns of the deadlock. It keeps the lock and leaves no waiter.
func lockWithinItself(s *scene) {
	holder := s.newClient().acquire(job, options{block: protocol.BlockReentering}).awaitAcquired()
	s.awaitLock(job, "no waiter", func(l nodes.Lock) bool { return len(l.Queue) == 0 })
	s.requireHolder(holder)
	holder.release()
}

// minimumHold: a lock stays held for its minimum hold time after an early release.
func minimumHold(s *scene) {
	s.newClient().acquire(job, options{atLeast: 2 * time.Second}).release()
	s.rival(job).release()
}

// copiedClient: copies of a used client are separate callers, even with the same owner.
func copiedClient(s *scene) {
	original := s.newClient()
	original.acquire(job, options{tryOnce: true}).release()
	one := original.copy()
	other := original.copy()

	opts := options{owner: "worker", wait: time.Second}
	holder := one.acquire(job, options{owner: opts.owner}).awaitAcquired()
	other.acquire(job, opts).leave().awaitOutcome(protocol.Busy)
	s.requireHolder(holder)
	holder.release()
}

// sharedLockObject: each block on a shared lock object is a separate acquire with its own token.
func sharedLockObject(s *scene) {
	c := s.newClient()
	s.concurrently(c.workers(job, options{object: "mutex"})...)

	pool := options{object: "pool", permits: 2}
	first := c.acquire(job, pool).awaitAcquired()
	second := c.acquire(job, pool).awaitAcquired()
	first.release()
	s.requireHolder(second)
	second.release()
}
