//go:build linux

package conformance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/semanode/sema/internal/testkit/proxy"
	"github.com/semanode/sema/tests/conformance/internal/nodes"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// awaitLock waits until the cluster's state of a lock satisfies a condition, and returns that state.
func (s *scene) awaitLock(name, want string, satisfied func(nodes.Lock) bool) (lock nodes.Lock) {
	s.eventually(func(ctx context.Context) (err error) {
		if lock, err = s.cluster.Observer().Get(ctx, name); err == nil && !satisfied(lock) {
			return fmt.Errorf("lock %q is %+v, want %s", name, lock, want)
		}
		return err
	})
	return lock
}

// lockState returns the cluster's current state of a lock.
func (s *scene) lockState(name string) nodes.Lock {
	return s.awaitLock(name, "any state", func(nodes.Lock) bool { return true })
}

// awaitFree waits until a lock has no holders, reservations or waiters.
func (s *scene) awaitFree(name string) {
	s.awaitLock(name, "it free: it has leaked", func(l nodes.Lock) bool {
		return len(l.Holders)+len(l.Reservations)+len(l.Queue) == 0
	})
}

// awaitQueued waits until the acquisition is in the cluster's queue. From then on, the FIFO check applies to it.
func (a *acquisition) awaitQueued() *acquisition {
	a.scene.awaitLock(a.Name, a.ID+" in the queue", func(l nodes.Lock) bool {
		if closed(a.ended) {
			a.scene.must(a.endedEarly("wait"))
		}
		return slices.ContainsFunc(l.Queue, func(w nodes.Waiter) bool { return a.hasOwner(w.Owner) })
	})
	a.update(func(o *observations) { o.queued = protocol.Now() })
	return a
}

// exemptFromFIFO excludes a queued acquisition from the FIFO check, because a fault may rightly cost it its position.
func (a *acquisition) exemptFromFIFO() *acquisition {
	a.update(func(o *observations) { o.queued = 0 })
	return a
}

// awaitReserved waits until a multi-lock has the only reservation of its first name and is queued for the given name.
func (a *acquisition) awaitReserved(waitingFor string) *acquisition {
	a.scene.awaitLock(a.Name, a.ID+" reserving it and waiting for "+waitingFor, func(l nodes.Lock) bool {
		if closed(a.ended) {
			a.scene.must(a.endedEarly("wait"))
		}
		return slices.Equal(l.Reservations, []nodes.Reservation{{Owner: a.Owner, WaitingFor: waitingFor}})
	})
	return a
}

// awaitRenewed waits until the cluster records another renewal of an exclusive lock.
func (a *acquisition) awaitRenewed() {
	renewedAt := func(l nodes.Lock) time.Time {
		if closed(a.lost) || len(l.Holders) != 1 || l.Holders[0].Token != a.token() {
			a.scene.failf("%s lost its lock instead of renewing it: the lock is %+v", a.ID, l)
		}
		return l.Holders[0].RenewedAt
	}
	before := renewedAt(a.scene.lockState(a.Name))
	a.scene.awaitLock(a.Name, "a renewal", func(l nodes.Lock) bool { return !renewedAt(l).Equal(before) })
}

// requireQueue watches a queue for a period and fails if it ever differs from the given waiters.
func (s *scene) requireQueue(period time.Duration, waiters ...*acquisition) {
	const interval = 500 * time.Millisecond
	var want []nodes.Waiter
	for _, a := range waiters {
		want = append(want, nodes.Waiter{Owner: a.Owner})
	}
	matches := func(a *acquisition, w nodes.Waiter) bool { return a.hasOwner(w.Owner) }
	for end := time.Now().Add(period); ; s.sleep(interval) {
		if got := s.lockState(waiters[0].Name).Queue; !slices.EqualFunc(waiters, got, matches) {
			s.failf("a waiter lost its queue position: the queue is %v, want %v", got, want)
		}
		if time.Now().After(end) {
			return
		}
	}
}

// anyHit reports whether any of the network faults has affected traffic.
func anyHit(faults []*proxy.Injection) bool {
	return slices.ContainsFunc(faults, func(f *proxy.Injection) bool { return f.Hits() > 0 })
}

// watchRequests returns a function that reports whether a request with the text has since reached any of the nodes.
func watchRequests(text string, at ...*nodes.Node) (seen func() bool) {
	var counters []*proxy.Injection
	for _, n := range at {
		counters = append(counters, n.Proxy.Inject(proxy.Fault{Requests: proxy.Delay, Latency: 0, Containing: text}))
	}
	return func() bool { return anyHit(counters) }
}

// awaitHit waits until any of the network faults has affected traffic.
func (s *scene) awaitHit(faults ...*proxy.Injection) {
	s.eventually(func(context.Context) error {
		if !anyHit(faults) {
			return errors.New("the network fault has not affected any traffic")
		}
		return nil
	})
}

// awaitFallback waits until a client behind an HTTP/1.1 proxy has tried HTTP/2, which proves that it has fallen back.
func (s *scene) awaitFallback() {
	s.eventually(func(context.Context) error {
		if s.config.RejectHTTP2 && s.network().Rejected() == 0 {
			return errors.New("the client has not tried HTTP/2")
		}
		return nil
	})
}

// requireHolder requires that the acquisition is the only holder of its lock in the cluster.
func (s *scene) requireHolder(a *acquisition) {
	if lock := s.lockState(a.heldName()); len(lock.Holders) != 1 || lock.Holders[0].Token != a.token() {
		s.failf("lock %q is %+v, want it held by %s with token %d", a.heldName(), lock, a.ID, a.token())
	}
}
