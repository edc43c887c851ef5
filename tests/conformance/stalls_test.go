//go:build linux

package conformance

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/semanode/sema/tests/conformance/internal/nodes"
	"github.com/semanode/sema/tests/conformance/internal/stall"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// waiterTTL is how long the cluster keeps the queue position of a waiter that is not connected.
const waiterTTL = 5 * time.Second

// stallMeter measures how much a busy machine delays the driver, the cluster and the suite's own proxies. The lease
// contract allows a client to lose a lock or a queue position to such a delay.
type stallMeter struct {
	scene   *scene
	inOrder protocol.Micros // when requireQueue last succeeded

	mu  sync.Mutex
	log *stall.Log
}

// measureStalls pings the driver and reads a lock through the leader until the scenario ends.
func (s *scene) measureStalls() *stallMeter {
	return s.measureStallsOf(func() {
		if s.driver.Supports(protocol.FeaturePing) {
			s.must(s.driver.Ping(s.ctx))
		}
		s.lockState("stall-meter")
	})
}

// measureStallsOf calls probe until the scenario ends.
func (s *scene) measureStallsOf(probe func()) *stallMeter {
	now := protocol.Now()
	m := &stallMeter{scene: s, log: stall.NewLog(now), inOrder: now}
	s.tasks.Go(func() {
		for {
			s.sleep(stall.Interval)
			probe()
			m.mu.Lock()
			m.log.Probed(protocol.Now())
			m.mu.Unlock()
		}
	})
	return m
}

// excuse returns an error that wraps [errNotJudged] if the machine stalled in the period that can have caused the
// failure. Otherwise it fails the scenario.
func (m *stallMeter) excuse(cause stall.Period, failure string) error {
	m.mu.Lock()
	length := m.log.Longest(cause, protocol.Now())
	m.mu.Unlock()
	if length == 0 {
		m.scene.failf("%s (the machine did not stall at that time)", failure)
	}
	return fmt.Errorf("%w, because the machine stalled for %v: %s", errNotJudged, length.Round(time.Millisecond), failure)
}

// failf ends the scenario. It counts as failed, unless the machine stalled in the period that can have caused the failure.
func (m *stallMeter) failf(cause stall.Period, format string, args ...any) {
	m.scene.must(m.excuse(cause, fmt.Sprintf(format, args...)))
}

// failLost is failf for a holder that has reported a loss.
func (m *stallMeter) failLost(a *acquisition) {
	o := a.observations()
	reported := cmp.Or(o.notified, o.finished)
	m.failf(stall.Before(reported, a.TTL.Duration()), "%s lost its lock %s", a.ID, o.ended.Error)
}

// requireKept requires that none of the holders has reported a loss.
func (m *stallMeter) requireKept(holders ...*acquisition) {
	for _, a := range holders {
		if closed(a.lost) || closed(a.ended) {
			m.failLost(a)
		}
	}
}

// requireRenewed requires that all holders keep their locks until the cluster has recorded another renewal of each.
func (m *stallMeter) requireRenewed(holders ...*acquisition) {
	now := m.scene.clusterTime()
	for _, a := range holders {
		m.scene.awaitLock(a.Name, "a renewal by "+a.ID, func(l nodes.Lock) bool {
			m.requireKept(holders...)
			return len(l.Holders) == 1 && l.Holders[0].RenewedAt.After(now)
		})
	}
}

// releaseKept releases locks, and requires that none of their holders reports a loss.
func (m *stallMeter) releaseKept(holders ...*acquisition) {
	m.requireKept(holders...)
	for _, a := range holders {
		a.leave()
	}
	for _, a := range holders {
		if a.awaitEnded().observations().ended.Outcome == protocol.Lost {
			m.failLost(a)
		}
		a.awaitOutcome(protocol.Released)
	}
}

// requireQueue requires that exactly these waiters are in the queue, in this order. Calls must not be concurrent.
func (m *stallMeter) requireQueue(first, second *acquisition) {
	want := []nodes.Waiter{{Owner: first.Owner}, {Owner: second.Owner}}
	began := protocol.Now()
	queue := m.scene.lockState(job).Queue
	if !slices.Equal(queue, want) {
		first.exemptFromFIFO() // the meter judges this failure
		cause := stall.Before(m.inOrder, waiterTTL).Until(protocol.Now())
		m.failf(cause, "%s lost its queue position: the queue is %v, want %v", first.ID, queue, want)
	}
	m.inOrder = began
}
