//go:build linux

package conformance

import (
	"slices"
	"time"

	"github.com/semanode/sema/internal/testkit/proxy"
	"github.com/semanode/sema/tests/conformance/internal/nodes"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// also returns the options of a multi-lock with these further exclusive names.
func also(names ...string) (opts options) {
	for _, name := range names {
		opts.also = append(opts.also, protocol.Part{Name: name})
	}
	return opts
}

// multiLockOppositeOrders: multi-locks in opposite orders all make progress, beside a plain lock of the same client.
func multiLockOppositeOrders(s *scene) {
	c := s.newClient()
	s.concurrently(slices.Concat(c.workers("a", also("b")), c.workers("b", also("a")), c.workers("b", options{}))...)
}

// multiLockAllOrNothing: a multi-lock that gives up leaves nothing behind, and each name has its own mode.
func multiLockAllOrNothing(s *scene) {
	c := s.newClient()
	pool := []protocol.Part{{Name: "pool", Permits: 2}}
	first := c.acquire("a", options{also: pool}).awaitAcquired()
	second := c.acquire("b", options{also: pool}).awaitAcquired()

	c.acquire("c", options{also: pool, tryOnce: true}).awaitOutcome(protocol.Busy)
	c.acquire("c", options{also: pool, wait: time.Second}).awaitOutcome(protocol.Busy)
	s.awaitFree("c")

	first.release()
	second.release()
}

// multiLockLostReclaim: a single try reclaims an expired lock on its second name, and the response is lost. The response
// to the retry does not describe that lock, and the client must continue nevertheless.
func multiLockLostReclaim(s *scene) {
	const abandoned = "abandoned"
	s.must(s.cluster.Observer().Abandon(s.ctx, "b", abandoned))
	s.awaitLock("b", "it expired", func(l nodes.Lock) bool { return len(l.Holders) == 1 && l.Holders[0].Expired })
	opts := also("b")
	opts.tryOnce = true
	opts.owner = marked
	// The fault selects by request. The one response that names the expired lock never reaches the proxy if the client
	// has already given up on that try.
	fault := s.network().Inject(proxy.Fault{Responses: proxy.Stall, AfterRequest: marked})
	a := s.newClient().acquire("a", opts)
	s.awaitLock("b", "it reclaimed", func(l nodes.Lock) bool { return len(l.Holders) == 0 || l.Holders[0].Owner != abandoned })
	s.awaitHit(fault)
	s.dropStalled()

	s.requireHolder(a.awaitAcquired())
	a.release()
}

// multiLockAcrossFailover: the leader is killed while each of two multi-locks has reserved a name that the other needs.
// Both keep their reservations and their order, so the older one rolls the later one back.
func multiLockAcrossFailover(s *scene) {
	c := s.newClient()
	gate := s.rival("gate").awaitAcquired()
	older := c.acquire("a", also("gate", "b")).awaitReserved("gate")
	later := c.acquire("b", also("a")).awaitReserved("a")

	s.must(s.cluster.Kill(s.ctx))
	older.awaitReserved("gate")
	later.awaitReserved("a")

	gate.release()
	s.requireHolder(older.awaitAcquired())
	older.release()
	later.release()
}
