//go:build linux

package conformance

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/semanode/sema/conformance/internal/judge"
	"github.com/semanode/sema/conformance/internal/nodes"
	"github.com/semanode/sema/conformance/internal/schedule"
	"github.com/semanode/sema/conformance/protocol"
)

// sparseChecks is the check interval of the blocks under faults, of which hundreds run at once.
const sparseChecks = 100 * time.Millisecond

// lockName returns a name that is not part of any other, so that a fault can select it.
func (s *subject) lockName(role string, index int) string {
	return fmt.Sprintf("%s.%s-%d.lock", s.config.Name, role, index)
}

func (s *subject) runAcquisitions() {
	var cases sync.WaitGroup
	s.startCases(&cases)
	cases.Wait()
	for _, a := range s.allAcquisitions() {
		a.awaitEnded() // the history checks need the last check of every block
	}
}

func (s *subject) startCases(cases *sync.WaitGroup) {
	defer s.run.starting.Done()
	var clients []*client
	for i, plan := range s.run.schedule.Acquisitions {
		if plan.SharesClient {
			clients = append(clients, clients[i-1])
		} else {
			clients = append(clients, s.open(s.driver, slices.Concat(s.endpoints[plan.Node:], s.endpoints[:plan.Node])))
		}
	}
	for i, plan := range s.run.schedule.Acquisitions {
		s.run.starting.Add(1)
		cases.Go(func() { s.runCase(clients[i], s.lockName(string(plan.Role), i), plan) })
	}
}

// runCase runs one acquisition. A rival waits behind it, and acquires as early as the cluster permits.
func (s *subject) runCase(c *client, name string, plan schedule.Acquisition) {
	ready := sync.OnceFunc(s.run.starting.Done)
	defer ready()
	opts := options{ttl: plan.TTL, wait: plan.Wait, checkEvery: sparseChecks}
	if s.driver.Supports(protocol.FeatureWindDown) {
		opts.windDown = plan.WindDown
	}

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
		rival = s.rival(name).awaitQueued().exemptFromFIFO()
		ready()
		<-s.run.at(plan.Unblock)
		s.checkPosition(a, since)
		blocker.release()
	}

	// A rival that has overtaken the client must not block it.
	var handover sync.WaitGroup
	defer handover.Wait()
	follow := func(rival *acquisition) {
		handover.Go(func() {
			<-s.run.healed
			rival.release()
		})
	}
	if rival != nil {
		follow(rival)
	} else if s.entersDuringFaults(a) {
		follow(s.rival(name))
		s.checkKept(a, plan.Leave)
	}
	a.leave()
	<-s.run.healed
	if closed(a.awaitEnded().acquired) {
		s.record(finding{property: safety})
	}
	s.checkNotRenewed(a)
}

func (s *subject) entersDuringFaults(a *acquisition) bool {
	select {
	case <-a.acquired:
	case <-a.ended:
	case <-s.run.healed:
	}
	return closed(a.acquired)
}

// checkPosition records whether a waiter is still ahead of its rival.
func (s *subject) checkPosition(a *acquisition, since time.Duration) {
	queue := s.lockState(a.Name).Queue
	waited := judge.Span{From: since, To: s.run.meter.now()}
	f := finding{property: fairness, applies: func(m judge.Measurements) bool { return m.MustKeepPosition(waited) }}
	if len(queue) == 0 || queue[0].Owner != a.Owner {
		f.violation = fmt.Errorf("%s lost its position in %v: the queue of %s is %v %s", a.ID, waited, a.Name, queue, a.observations().ended.Error)
	}
	s.record(f)
}

// checkKept ends a block at the given time of the schedule, and records whether it had kept its lock.
func (s *subject) checkKept(a *acquisition, until time.Duration) {
	select {
	case <-s.run.at(until):
	case <-a.lost:
	case <-a.ended:
	}
	lost, left := closed(a.lost) || closed(a.ended), s.run.meter.now()
	a.leave()
	<-s.run.healed
	o := a.awaitEnded().observations()
	confirmed := s.run.meter.offset(max(o.ended.Confirmed, o.acquired.At))
	// Some drivers report a loss only after the release. A loss during the release is not needless.
	lost = lost || o.ended.Outcome == protocol.Lost && confirmed < left-judge.Spare

	lease := judge.Lease{TTL: a.TTL.Duration(), WindDown: a.WindDown.Duration(), DriftMargin: s.config.DriftMargin(a.TTL.Duration())}
	if lease.WindDown == 0 && s.config.WindsDown {
		lease.WindDown = lease.TTL / 3
	}
	renewals := judge.Span{From: s.run.meter.offset(o.started), To: left}
	f := finding{property: noNeedlessLoss, applies: func(m judge.Measurements) bool { return m.MustKeepLock(lease, renewals) }}
	if lost {
		renewals.From = max(renewals.From, confirmed-lease.TTL) // nothing before the last lease is an excuse
		f.violation = fmt.Errorf("%s was acquired at %.1fs and lost at %.1fs, with %+v and a budget of %v: %s",
			a.Name, s.run.meter.offset(o.acquired.At).Seconds(), confirmed.Seconds(), lease, lease.Budget(), o.ended.Error)
	}
	s.record(f)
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
