//go:build linux

package conformance

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/semanode/sema/internal/testkit/proxy"
	"github.com/semanode/sema/tests/conformance/internal/nodes"
	"github.com/semanode/sema/tests/conformance/internal/poll"
	"github.com/semanode/sema/tests/conformance/internal/stall"
	"github.com/semanode/sema/tests/conformance/protocol"
)

const (
	// failoverTTL lets a holder renew while the scenario runs, and leaves ample time for an election.
	failoverTTL = 30 * time.Second
	// abandonedAfter exceeds the time for which the cluster keeps the queue position of a waiter that has vanished.
	abandonedAfter = 15 * time.Second
	// longWait exceeds the 20 s after which the Python client replaces its pending request with a new one.
	longWait = 22 * time.Second
	// probeTime is the time after which a waiter's node has given a sign of life.
	probeTime = 1200 * time.Millisecond
)

// nodeFailure: when the client's node fails, a holder keeps its lock and a waiter keeps its queue position.
func nodeFailure(inject func(*nodes.Cluster, context.Context) error) func(*scene) {
	return func(s *scene) {
		blocker, first := s.queueAtTarget()
		second := s.rival(job).awaitQueued()
		holder := s.newClient().acquire("other", options{ttl: failoverTTL}).awaitAcquired()

		s.must(inject(s.cluster, s.ctx))
		s.concurrently(holder.awaitRenewed, func() { s.requireQueue(abandonedAfter, first, second) })

		holder.release()
		blocker.release()
		first.release()
		second.release()
	}
}

// followerSlowThenPaused: a waiter keeps its queue position if its node slows down before it freezes. A client must not
// extend its patience with the slow node beyond the time for which the cluster keeps the position.
func followerSlowThenPaused(s *scene) {
	// Each step is small enough that the responses never pause for the 3 s after which a waiter leaves.
	steps := []struct{ latency, duration time.Duration }{
		{800 * time.Millisecond, 1500 * time.Millisecond},
		{1800 * time.Millisecond, 2900 * time.Millisecond},
		{3400 * time.Millisecond, 4500 * time.Millisecond},
	}
	blocker, first := s.queueAtTarget()
	second := s.rival(job).awaitQueued()
	stalls := s.measureStalls()
	moved := s.watchForMove()

	var faults []*proxy.Injection
	for _, step := range steps {
		faults = append(faults, s.network().Inject(proxy.Fault{Responses: proxy.Delay, Latency: step.latency}))
		s.sleep(step.duration)
		stalls.requireQueue(first, second)
	}
	s.awaitHit(faults...)
	s.must(s.cluster.Pause(s.ctx))

	stalls.requireServedFirst(moved, blocker, first, second)
}

// followerPausedOnSlowNetwork: a waiter keeps its queue position if its node freezes while every response of every node
// takes 0.8 s. That delays both the last sign of life and the handshake with the next node.
func followerPausedOnSlowNetwork(s *scene) {
	slow := proxy.Fault{Responses: proxy.Delay, Latency: 800 * time.Millisecond}
	blocker, first, second := s.settleAtTarget()
	stalls := s.measureStalls()
	moved := s.watchForMove()

	for _, n := range s.cluster.Nodes() {
		n.Proxy.Inject(slow)
	}
	s.sleep(2 * time.Second) // the client has time to adapt its timeouts
	// With a sign of life in transit, the client detects the fault as late as possible.
	s.awaitHit(s.network().Inject(slow))
	if moved() {
		stalls.failf(stall.Before(protocol.Now(), waiterTTL), "%s has left its node before the fault", first.ID)
	}
	s.must(s.cluster.Pause(s.ctx))
	s.cluster.BlockForwarding() // otherwise the waiter gains the time that the leader needs to notice

	stalls.requireServedFirst(moved, blocker, first, second)
}

// followerCannotForward: a waiter keeps its queue position if its node receives the leader's heartbeats, but cannot
// reach the leader. That node must not report a leader to probes.
func followerCannotForward(s *scene) {
	blocker, first := s.queueAtTarget()
	second := s.rival(job).awaitQueued()
	stalls := s.measureStalls()
	moved := s.watchForMove()

	s.awaitHit(s.cluster.BlockForwarding()...)

	stalls.requireServedFirst(moved, blocker, first, second)
	s.eventually(func(ctx context.Context) error {
		reports, err := s.cluster.Target().ReportsLeader(ctx)
		if reports {
			return errors.New("a follower that cannot forward still reports a leader to probes")
		}
		return err
	})
}

// watchForMove returns a function that reports whether a marked acquire has since reached another node than the target.
func (s *scene) watchForMove() (moved func() bool) {
	return watchRequests(marked, s.cluster.Nodes()[1:]...)
}

// requireServedFirst requires that the first waiter keeps its position until it has moved to a working node, and that it
// gets the lock before the second.
func (m *stallMeter) requireServedFirst(moved func() bool, blocker, first, second *acquisition) {
	s := m.scene
	s.eventually(func(context.Context) error {
		m.requireQueue(first, second)
		if !moved() {
			return fmt.Errorf("%s has not moved to a working node", first.ID)
		}
		return nil
	})
	s.sleep(time.Second) // the request is on its way to the leader
	m.requireQueue(first, second)

	blocker.release()
	first.release()
	second.release()
}

// queueAtTarget returns a holder, and a marked waiter whose request is pending at the target, so that a fault cannot miss it.
// A client rightly leaves a first endpoint that is slow to respond, so a busy machine may need several clients.
func (s *scene) queueAtTarget() (blocker, waiter *acquisition) {
	const timeToArrive = 3 * time.Second // a client may send a short request before the one that waits
	s.eventually(func(ctx context.Context) error {
		blocker = s.rival(job).awaitAcquired()
		waiter = s.newClient().acquire(job, options{owner: marked}).awaitQueued()
		ctx, cancel := context.WithTimeout(ctx, timeToArrive)
		defer cancel()
		err := poll.Until(ctx, func(ctx context.Context) error {
			status, err := s.cluster.Target().Status(ctx)
			if err == nil && status.Waiting == 0 {
				return fmt.Errorf("%s does not wait at its first endpoint, so the fault would miss it", waiter.ID)
			}
			return err
		})
		if err != nil {
			blocker.release()
			waiter.release()
		}
		return err
	})
	return blocker, waiter
}

// settleAtTarget is like [scene.queueAtTarget], but also queues a second waiter, and waits for the target's first sign of life. Until
// then, a client that was slow to connect may rightly leave: it has used up most of its timeout, or is already connecting to the next node.
func (s *scene) settleAtTarget() (blocker, first, second *acquisition) {
	s.eventually(func(context.Context) error {
		moved := s.watchForMove()
		blocker, first = s.queueAtTarget()
		second = s.rival(job).awaitQueued()
		s.sleep(probeTime)
		if !moved() {
			return nil
		}
		blocker.release()
		first.release()
		second.release()
		return fmt.Errorf("%s does not stay at its first endpoint", first.ID)
	})
	return blocker, first, second
}

// fullNode: a waiter keeps its queue position while its node rejects new waiters, even if it has to reconnect.
func fullNode(s *scene) {
	blocker := s.rival(job).awaitAcquired()
	first := s.newClient().acquire(job, options{}).awaitQueued()
	second := s.rival(job).awaitQueued()

	s.must(s.cluster.Fill(s.ctx))
	s.requireQueue(longWait, first, second)
	s.eventually(func(context.Context) error { // the client may be between two connections
		if s.network().Disconnect() == 0 {
			return fmt.Errorf("%s has no connection to its node", first.ID)
		}
		return nil
	})

	blocker.release()
	first.release()
	second.release()
}
