//go:build linux

package conformance

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semanode/sema/tests/conformance/internal/driver"
	"github.com/semanode/sema/tests/conformance/internal/stall"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// A notified leader works for half of its wind-down. That exceeds every client's drift margin at this TTL, so terms
// overlap if a client ignores the wind-down.
const (
	electionTTL      = 5 * time.Second
	electionWindDown = 1500 * time.Millisecond
)

// candidate is a driver process with one campaign.
type candidate struct {
	id     string
	driver *driver.Driver
}

func (c candidate) String() string { return c.id }

// term is one call of a candidate's lead function. Its method leave makes that function fail.
type term struct {
	*acquisition
	leader candidate
}

// election records the terms of all candidates for one lock.
type election struct {
	*scene
	candidates []candidate
	stalls     *stallMeter
	recovered  atomic.Bool // no more nodes will fail, so a slow response is a stall

	termsMu sync.Mutex
	terms   []term
}

func (s *scene) startElection(candidates []candidate) *election {
	e := &election{scene: s, candidates: candidates}
	for _, c := range candidates {
		e.campaign(c)
	}
	e.stalls = s.measureStallsOf(e.probe)
	return e
}

func (e *election) probe() {
	for _, c := range e.candidates {
		if c.driver.Supports(protocol.FeaturePing) {
			_ = c.driver.Ping(e.ctx) // fails after SIGTERM, and any other exit fails the scene
		}
	}
	if e.recovered.Load() {
		e.lockState(job)
	}
}

func (e *election) campaign(c candidate) {
	cmd := protocol.Command{
		Op:       protocol.OpCampaign,
		ID:       c.id,
		Client:   e.open(c.driver, e.cluster.Endpoints()).id,
		Name:     job,
		Owner:    c.id,
		TTL:      protocol.ToMicros(electionTTL),
		WindDown: protocol.ToMicros(electionWindDown),
	}
	var current *acquisition
	e.must(c.driver.Acquire(cmd, func(event protocol.Event) {
		if current != nil && !closed(current.ended) {
			current.record(event) // rejects the start of a second term
			return
		}
		current = e.newAcquisition(cmd)
		current.send = func(op protocol.Op) { e.must(c.driver.Send(protocol.Command{Op: op, ID: c.id})) }
		current.record(event)
		e.termsMu.Lock()
		defer e.termsMu.Unlock()
		e.terms = append(e.terms, term{current, c})
	}))
}

// termsByToken returns all terms so far.
func (e *election) termsByToken() []term {
	e.termsMu.Lock()
	defer e.termsMu.Unlock()
	return slices.SortedFunc(slices.Values(e.terms), func(a, b term) int { return cmp.Compare(a.token(), b.token()) })
}

// awaitLeader waits until one of the given candidates leads. Until then, it makes the terms of the others fail.
func (e *election) awaitLeader(wanted []candidate) (current term) {
	e.eventually(func(context.Context) error {
		for _, current = range e.termsByToken() {
			if closed(current.ended) {
				continue
			}
			if slices.Contains(wanted, current.leader) {
				return nil
			}
			current.leave().awaitEnded()
		}
		return fmt.Errorf("none of %v became the leader", wanted)
	})
	return current
}

// forEachLeader applies a fault to one term of each candidate. The fault must end that term.
func (e *election) forEachLeader(fault func(term)) {
	pending := slices.Clone(e.candidates)
	for len(pending) > 0 {
		current := e.awaitLeader(pending)
		fault(current)
		current.awaitEnded()
		e.requireNoOverlap()
		pending = slices.DeleteFunc(pending, func(c candidate) bool { return c == current.leader })
	}
}

// requireNoOverlap requires that each term ended before the one with the next token began, so tokens also increase.
func (e *election) requireNoOverlap() {
	terms := e.termsByToken()
	for i := 1; i < len(terms); i++ {
		e.requireOrder(terms[i-1], terms[i])
	}
}

func (e *election) requireOrder(earlier, later term) {
	if earlier.token() == later.token() {
		e.failf("terms of %s and %s have the same token %d", earlier.ID, later.ID, later.token())
	}
	ended := earlier.awaitEnded().observations().ended
	began := later.observations().acquired.At
	if ended.At <= began {
		return
	}
	failure := fmt.Sprintf("%s led with token %d for %v after %s had begun with token %d",
		earlier.ID, earlier.token(), (ended.At - began).Duration(), later.ID, later.token())

	// A stall excuses only work that continued for more than the wind-down after its last successful check.
	stoppedInTime := (ended.At - ended.Confirmed).Duration() <= electionWindDown
	passedLateCheck := ended.Confirmed > began
	if stoppedInTime || passedLateCheck {
		e.failf("%s", failure)
	}
	e.stalls.failf(stall.Before(began, electionTTL), "%s", failure)
}
