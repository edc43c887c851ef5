//go:build linux

package conformance

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/semanode/sema/tests/conformance/internal/judge"
	"github.com/semanode/sema/tests/conformance/internal/nodes"
	"github.com/semanode/sema/tests/conformance/internal/poll"
	"github.com/semanode/sema/tests/conformance/internal/schedule"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// sparseChecks is the check interval of the blocks under faults, of which over a hundred run at once.
const sparseChecks = 200 * time.Millisecond

// lockName returns a name that is not part of any other, so that a fault can select it.
func (s *subject) lockName(role string, index int) string {
	return fmt.Sprintf("%s.%s-%d.lock", s.config.Name, role, index)
}

// endpointsFrom returns all endpoints, starting with the given node. Reversing the others keeps a client independent:
// clients with equal settings may share their connections and their choice of node.
func (s *subject) endpointsFrom(node int, reversed bool) []string {
	endpoints := slices.Concat(s.endpoints[node:], s.endpoints[:node])
	if reversed {
		slices.Reverse(endpoints[1:])
	}
	return endpoints
}

func (s *subject) runAcquisitions() {
	var cases sync.WaitGroup
	s.startCases(&cases)
	cases.Wait()
	for _, a := range s.idle {
		a.leave()
	}
	for _, a := range s.allAcquisitions() {
		a.awaitEnded() // the history checks need the last check of every block
	}
}

// checkRecovery requires that every client of the run acquires and releases another lock. All faults and all other
// acquisitions must have ended.
func (s *subject) checkRecovery() {
	s.rival(s.lockName("leader-elected", 0)).release()
	for i, c := range s.clients {
		c.acquire(s.lockName("recovered", i), options{}).release()
		s.record(finding{property: recovered})
	}
}

func (s *subject) startCases(cases *sync.WaitGroup) {
	defer s.run.starting.Done()
	var clients []caseClient
	for i, plan := range s.run.schedule.Acquisitions {
		switch {
		case plan.SharesClient:
			clients = append(clients, clients[i-1])
		case plan.Balanced:
			clients = append(clients, s.openBalanced(plan.Node))
		default:
			endpoints := s.endpointsFrom(plan.Node, plan.Role == schedule.Waiter)
			clients = append(clients, caseClient{client: s.open(s.driver, endpoints)})
		}
	}
	for i, plan := range s.run.schedule.Acquisitions {
		copied := s.batching && plan.Role == schedule.Holder && !plan.Balanced
		if !copied {
			s.run.starting.Add(1)
			cases.Go(func() { s.runCase(clients[i], s.lockName(string(plan.Role), i), plan) })
			continue
		}
		s.run.starting.Add(holderCopies)
		for n := range holderCopies {
			cases.Go(func() {
				name := s.lockName(fmt.Sprintf("%s-%d-copy", plan.Role, i), n)
				defer s.observeBatches(name)()
				s.runCase(clients[i], name, plan)
			})
		}
	}
}

// runCase runs one acquisition. A rival waits behind it, and acquires as early as the cluster permits.
func (s *subject) runCase(c caseClient, name string, plan schedule.Acquisition) {
	ready := sync.OnceFunc(func() {
		c.startRotation()
		s.run.starting.Done()
	})
	defer ready()
	lease := s.leaseFor(plan)
	opts := options{ttl: lease.TTL, windDown: lease.WindDown, wait: plan.Wait, checkEvery: sparseChecks}

	var a, rival *acquisition
	switch plan.Role {
	case schedule.Holder:
		s.sleep(plan.Start)
		a = c.acquire(name, opts).awaitAcquired()
		ready()
	case schedule.Visitor:
		blocker := s.rival(name).awaitAcquired()
		ready()
		s.concurrently(
			func() { <-s.run.at(plan.Start); a = c.acquire(name, opts) },
			func() { <-s.run.at(plan.Unblock); blocker.release() },
		)
	case schedule.Waiter:
		blocker := s.rival(name).awaitAcquired()
		s.sleep(plan.Start)
		since := s.run.meter.now()
		a = c.acquire(name, opts).awaitQueued().exemptFromFIFO()
		c.startRotation() // before the client's first probe, which must reach another node
		rival = s.rival(name).awaitQueued().exemptFromFIFO()
		ready()
		dropped := s.watchPosition(a, plan.Unblock)
		s.record(c.adapt(s.checkTurn(blocker, a, rival, lease, since, dropped)))
	}

	if s.entersDuringFaults(a) {
		if rival == nil {
			rival = s.rival(name)
		}
		s.record(c.adapt(s.checkKept(a, lease, plan.Leave)))
	}
	// The rival may have overtaken the client, or may wait for a lock that the client could not release.
	var handover sync.WaitGroup
	defer handover.Wait()
	<-s.run.healed
	if rival != nil {
		handover.Go(rival.release)
	}
	if closed(a.leave().awaitEnded().acquired) {
		s.record(finding{property: safety})
	}
	s.checkNotRenewed(a)
}

// leaseFor returns the shortest lease that gives this client the planned budget, so that all clients come equally close
// to their bounds.
func (s *subject) leaseFor(plan schedule.Acquisition) (l judge.Lease) {
	for l.Budget() < plan.Budget {
		l.TTL += 30 * time.Millisecond
		l.DriftMargin = s.config.DriftMargin(l.TTL)
		if plan.WindDown == 0 {
			l.WindDown = s.config.DefaultWindDown(l.TTL)
		} else if s.driver.Supports(protocol.FeatureWindDown) {
			l.WindDown = plan.WindDown
		}
	}
	return l
}

func (s *subject) entersDuringFaults(a *acquisition) bool {
	select {
	case <-a.acquired:
	case <-a.ended:
	case <-s.run.healed:
	}
	return closed(a.acquired)
}

// watchPosition reads the queue until the given time of the schedule. It returns the span in which the waiter can have
// lost the first position, which has no end if the waiter still has it.
func (s *subject) watchPosition(waiter *acquisition, until time.Duration) judge.Span {
	const interval = time.Second
	end := s.run.at(until)
	dropped := judge.Span{From: s.run.meter.now(), To: math.MaxInt64}
	for {
		select {
		case <-end:
			return dropped
		case <-time.After(interval):
		}
		began := s.run.meter.now()
		ctx, cancel := context.WithTimeout(s.ctx, interval/4) // a failover must not delay the schedule
		lock, err := s.cluster.Observer().Get(ctx, waiter.Name)
		cancel()
		if err != nil {
			continue
		}
		if slices.Index(lock.Queue, nodes.Waiter{Owner: waiter.Owner}) != 0 {
			dropped.To = s.run.meter.now()
			<-end
			return dropped
		}
		dropped.From = began
	}
}

// checkTurn releases the blocker, and returns whether the waiter acquires the lock before the rival behind it.
func (s *subject) checkTurn(blocker, waiter, rival *acquisition, lease judge.Lease, since time.Duration, dropped judge.Span) finding {
	unblocked := s.run.meter.now()
	blocker.release()
	select {
	case <-waiter.acquired:
	case <-waiter.ended:
	case <-rival.acquired:
	case <-s.run.at(s.run.schedule.End() + poll.Patience):
		s.failf("neither waiter for %s has acquired it", waiter.Name)
	}
	waited := judge.Span{From: since, To: s.run.meter.now()}
	lost := !closed(waiter.acquired)
	f := finding{property: fairness, applies: func(m judge.Measurements) bool {
		if lost {
			m = m.WithStallsIn(judge.Span{From: dropped.From - lease.TTL, To: dropped.To})
		}
		// A waiter also misses its turn if it cannot receive or confirm its grant.
		leftQueueEarly := dropped.To < unblocked // a late grant does not explain that
		mustReceive := leftQueueEarly || m.MustReceiveGrant(lease, unblocked)
		mustConfirm := m.MustKeepLock(lease, judge.Span{From: unblocked, To: waited.To})
		return m.MustKeepPosition(waited) && mustReceive && mustConfirm
	}}
	if lost {
		f.violation = fmt.Errorf("the waiter for %s lost its position in %v %s", waiter.Name, waited, waiter.observations().ended.Error)
	}
	return f
}

// checkKept ends a block at the given time of the schedule, and returns whether it had kept its lock.
func (s *subject) checkKept(a *acquisition, lease judge.Lease, until time.Duration) finding {
	select {
	case <-s.run.at(until):
	case <-a.lost:
	case <-a.ended:
	}
	lost := closed(a.lost) || closed(a.ended)
	left := s.run.meter.now()
	a.leave()
	<-s.run.healed
	o := a.awaitEnded().observations()
	confirmed := s.run.meter.offset(max(o.ended.Confirmed, o.acquired.At))
	// Some drivers report a loss only after the release. A loss during the release is not needless.
	if o.ended.Outcome == protocol.Lost && confirmed < left-judge.Spare {
		lost = true
	}

	renewals := judge.Span{From: max(s.run.meter.offset(o.started), s.run.meter.offset(o.acquired.At)-lease.TTL), To: left}
	f := finding{property: noNeedlessLoss, applies: func(m judge.Measurements) bool { return m.MustKeepLock(lease, renewals) }}
	if lost {
		renewals.From = max(renewals.From, confirmed-lease.TTL) // nothing before the last lease is an excuse
		f.violation = fmt.Errorf("%s was acquired at %.1fs and lost at %.1fs, with %+v and a budget of %v: %s",
			a.Name, s.run.meter.offset(o.acquired.At).Seconds(), confirmed.Seconds(), lease, lease.Budget(), o.ended.Error)
	}
	return f
}

// checkNotRenewed records whether the client still renews the lock of an acquisition that has ended. The lock may remain
// until it expires, because a fault may have hit the release. In that case, checkNotRenewed removes it.
func (s *subject) checkNotRenewed(a *acquisition) {
	remaining := func() (nodes.Holder, bool) {
		l := s.awaitLock(a.Name, a.ID+" out of the queue", func(l nodes.Lock) bool {
			return !slices.Contains(l.Queue, nodes.Waiter{Owner: a.Owner})
		})
		if len(l.Holders) == 0 {
			return nodes.Holder{}, false
		}
		return l.Holders[0], l.Holders[0].Owner == a.Owner && !l.Holders[0].Expired
	}
	f := finding{property: nothingLeft}
	if _, held := remaining(); !held {
		s.record(f)
		return
	}
	watched := judge.Span{From: s.run.meter.now()}
	s.sleep(judge.DrainTime)
	if before, held := remaining(); held {
		s.sleep(a.TTL.Duration()/3 + judge.Spare)
		if after, _ := remaining(); after.Token == before.Token && !after.RenewedAt.Equal(before.RenewedAt) {
			f.violation = fmt.Errorf("%s was renewed after %s had ended as %q", a.Name, a.ID, a.observations().ended.Outcome)
		}
		watched.To = s.run.meter.now()
		f.applies = func(m judge.Measurements) bool { return m.MustBeIdle(watched) }
		s.must(s.cluster.Observer().ForceRelease(s.ctx, a.Name, before.Token))
	}
	s.record(f)
}
