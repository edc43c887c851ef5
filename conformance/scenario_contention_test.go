//go:build linux

package conformance

import (
	"slices"
	"time"

	"github.com/semanode/sema/conformance/protocol"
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
	one, other := s.newClient(), s.newClient()
	queue := []*acquisition{
		one.acquire(job, options{}).awaitAcquired(),
		one.acquire(job, options{}).awaitQueued(),
		other.acquire(job, options{}).awaitQueued(),
		s.rival(job).awaitQueued(),
		one.acquire(job, options{}).awaitQueued(),
	}
	other.acquire(job, options{tryOnce: true}).awaitOutcome(protocol.Busy)

	var releases []func()
	for _, a := range queue {
		releases = append(releases, a.release)
	}
	s.concurrently(releases...)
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
	one, other := original.copy(), original.copy()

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
