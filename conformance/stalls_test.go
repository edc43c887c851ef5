//go:build linux

package conformance

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/semanode/sema/conformance/internal/nodes"
	"github.com/semanode/sema/conformance/protocol"
)

// maxStall is the longest stall that excuses no failure. The tightest scenario has about a second to spare, and the Go
// client extends its connection timeout to four times the delay of its process.
const maxStall = 250 * time.Millisecond

// errNotJudged ends a scenario without a result. The history checks still apply.
var errNotJudged = errors.New("not judged")

// stallMeter measures how much a busy machine delays the driver, the cluster and the suite's own proxies. The lease
// contract allows a client to lose a lock or a queue position to such a delay.
type stallMeter struct {
	scene *scene

	mu      sync.Mutex
	last    time.Time // when the latest measurement ended
	longest time.Duration
}

const stallInterval = 250 * time.Millisecond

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
	m := &stallMeter{scene: s, last: time.Now()}
	s.tasks.Go(func() {
		for {
			s.sleep(stallInterval)
			probe()
			m.record()
		}
	})
	return m
}

// record ends a measurement, and returns the longest stall so far.
func (m *stallMeter) record() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.longest = max(m.longest, time.Since(m.last)-stallInterval)
	m.last = time.Now()
	return m.longest
}

// failf fails the scenario, unless a stall explains the failure.
func (m *stallMeter) failf(format string, args ...any) {
	failure := fmt.Sprintf(format, args...)
	stall := m.record().Round(time.Millisecond)
	if stall > maxStall {
		m.scene.failf("%w, because the machine stalled for %v: %s", errNotJudged, stall, failure)
	}
	m.scene.failf("%s (the longest stall of the machine was %v)", failure, stall)
}

// requireKept requires that none of the holders has reported a loss.
func (m *stallMeter) requireKept(holders ...*acquisition) {
	for _, a := range holders {
		if closed(a.lost) || closed(a.ended) {
			m.failf("%s lost its lock %s", a.ID, a.observations().ended.Error)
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
		if ended := a.awaitEnded().observations().ended; ended.Outcome == protocol.Lost {
			m.failf("%s lost its lock %s", a.ID, ended.Error)
		}
		a.awaitOutcome(protocol.Released)
	}
}
