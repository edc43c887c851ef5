//go:build linux

package conformance

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/semanode/sema/tests/conformance/internal/nodes"
	"github.com/semanode/sema/tests/conformance/internal/stall"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// In these scenarios the work cleans up until the suite releases it. A second notification ends the cleanup early or
// repeats an event, and either fails the scenario. So does a second call for a lock whose cleanup is running.

// cleanupAfterClose: the program stops a block, an election or a worker, and a rival waits for the cleanup.
func cleanupAfterClose(op protocol.Op, block protocol.Block) func(*scene) {
	return func(s *scene) {
		p := s.startProgram(s.startObservedDriver(), op, block, "a")
		stalls := s.measureStallsOfPrograms(p)
		call := p.awaitCall(p.names[0])
		rival := s.rival(call.Name)
		s.awaitLock(call.Name, rival.ID+" in the queue", func(l nodes.Lock) bool {
			stalls.requireHeld(call, l)
			return len(l.Queue) > 0
		})

		s.must(p.driver.Shutdown())
		stalls.requireCleanup(call)
		stalls.requireAfter(call, rival)
		p.awaitExit()
		p.requireLog(stalls)
		rival.release()
	}
}

// cleanupAfterMove: one of a worker's two shards moves to a second worker, which waits for the cleanup.
func cleanupAfterMove(block protocol.Block) func(*scene) {
	return func(s *scene) {
		first := s.startProgram(s.startObservedDriver(), protocol.OpSpread, block, "a", "b")
		calls := []*acquisition{first.awaitCall(first.names[0]), first.awaitCall(first.names[1])}
		second := s.startProgram(s.driver, protocol.OpSpread, protocol.BlockGraceful, "a", "b")
		stalls := s.measureStallsOfPrograms(first, second)

		var moved *acquisition
		s.eventually(func(context.Context) error {
			i := slices.IndexFunc(calls, func(a *acquisition) bool { return closed(a.stopping) })
			if i < 0 {
				return errors.New("no shard moves to the second worker")
			}
			moved = calls[i]
			return nil
		})
		stalls.requireCleanup(moved)
		stalls.requireAfter(moved, second.awaitCall(moved.Name))
		first.requireLog(stalls) // before the exit, at which the other shard's cleanup logs the same

		first.stop()
		second.stop()
		for _, name := range first.names {
			s.rival(name).release() // reclaims the lock if a stall has let it expire
		}
	}
}

// cleanupAfterLoss: after a real loss, the client starts no work while the cleanup runs, although the lock is free. It
// starts none afterwards either, because a rival then holds the lock.
func cleanupAfterLoss(op protocol.Op) func(*scene) {
	return func(s *scene) {
		p := s.startProgram(s.startObservedDriver(), op, protocol.BlockFailing, "a")
		call := p.awaitCall(p.names[0])
		call.forceRelease()
		call.await(call.stopping, "begin its cleanup")
		s.sleep(renewalTTL)
		rival := s.rival(call.Name).awaitAcquired()
		call.requireRunning()

		call.leave().awaitOutcome(protocol.Failed)
		p.awaitLoggedFailure()
		s.awaitLock(call.Name, p.ID+" in the queue", func(l nodes.Lock) bool { return len(l.Queue) > 0 })
		p.stop()
		if p.latestCall(call.Name) != call {
			s.failf("%s started new work while %s held the lock", p.ID, rival.ID)
		}
		rival.release()
	}
}

// requireCleanup waits for the notification of a call, requires that its lock stays held during its cleanup, and ends
// that cleanup. Unless the cleanup is to fail, it lasts until the cluster records a renewal more than a TTL later.
func (m *stallMeter) requireCleanup(call *acquisition) {
	s := m.scene
	s.awaitLock(call.Name, call.ID+" to begin its cleanup", func(l nodes.Lock) bool {
		call.requireRunning()
		m.requireHeld(call, l)
		return closed(call.stopping)
	})
	until := s.clusterTime()
	if call.Block == protocol.BlockGraceful {
		until = until.Add(call.TTL.Duration())
	}
	s.awaitLock(call.Name, "a late renewal by "+call.ID, func(l nodes.Lock) bool {
		call.requireRunning()
		m.requireHeld(call, l)
		return l.Holders[0].RenewedAt.After(until)
	})

	call.requireRunning()
	ended := call.leave().awaitEnded().observations().ended
	if ended.Outcome == protocol.Aborted { // a client may skip a step once the lock can have expired
		m.failf(causeOfExpiry(call, ended.At), "the client cut the cleanup of %s short: %s", call.ID, ended.Error)
	}
}

// requireHeld requires that a call is the only holder in a lock's state, so that a write with its token would succeed.
func (m *stallMeter) requireHeld(call *acquisition, l nodes.Lock) {
	isHeld := len(l.Holders) == 1 && l.Holders[0].Token == call.token() && !l.Holders[0].Expired
	if !isHeld {
		const format = "lock %q is %+v, want it held by %s with token %d"
		m.failf(causeOfExpiry(call, protocol.Now()), format, call.Name, l, call.ID, call.token())
	}
}

// requireAfter requires that the successor starts, and that it does so after the end of a call.
func (m *stallMeter) requireAfter(call, successor *acquisition) {
	began := successor.awaitAcquired().observations().acquired.At
	if ended := call.observations().ended.At; ended > began {
		m.failf(causeOfExpiry(call, began), "%s began during the cleanup of %s", successor.ID, call.ID)
	}
}

// causeOfExpiry returns the period in which a stall can have made a lock expire.
func causeOfExpiry(call *acquisition, noticed protocol.Micros) stall.Period {
	const timeToNotice = time.Second
	return stall.Before(noticed, call.TTL.Duration()+timeToNotice)
}

// requireRunning requires that a cleanup has not ended. No stall excuses that.
func (a *acquisition) requireRunning() {
	if closed(a.ended) {
		a.scene.must(a.endedEarly("finish its cleanup"))
	}
}
