//go:build linux

package conformance

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/semanode/sema/tests/conformance/internal/poll"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// acquisition is one acquire and the block that follows it.
type acquisition struct {
	protocol.Command
	scene *scene
	send  func(protocol.Op) // releases or cancels it

	acquired, lost, stopping, ended chan struct{} // closed when the event arrives

	mu       sync.Mutex
	observed observations
}

// observations records what happened to an acquisition. A zero value means that the event has not
// happened.
type observations struct {
	started         protocol.Micros // before the command was sent
	queued          protocol.Micros // after the suite saw it in the queue
	forced          protocol.Micros // before the suite released it by force
	excused         protocol.Micros // from when the client cannot stop the block, see pausedHolder
	notified        protocol.Micros // after the report of a loss arrived
	finished        protocol.Micros // after the last event arrived
	acquired, ended protocol.Event
}

func (s *scene) newAcquisition(cmd protocol.Command) *acquisition {
	a := &acquisition{
		Command:  cmd,
		scene:    s,
		acquired: make(chan struct{}),
		lost:     make(chan struct{}),
		stopping: make(chan struct{}),
		ended:    make(chan struct{}),
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	a.observed.started = protocol.Now()
	s.acquisitions = append(s.acquisitions, a)
	return a
}

// record adds an event from the driver to the observations.
func (a *acquisition) record(event protocol.Event) {
	a.update(func(o *observations) {
		switch {
		case event.Type == protocol.EventAcquired && !closed(a.acquired):
			o.acquired = event
			close(a.acquired)
		case event.Type == protocol.EventLost && !closed(a.lost):
			o.notified = protocol.Now()
			close(a.lost)
		case event.Type == protocol.EventStopping && !closed(a.stopping):
			close(a.stopping)
		case event.Type == protocol.EventEnded && !closed(a.ended):
			o.ended = event
			o.finished = protocol.Now()
			close(a.ended)
		default:
			a.scene.fail(fmt.Errorf("unexpected event from the driver: %+v", event))
		}
	})
}

func (a *acquisition) update(f func(*observations)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f(&a.observed)
}

func (a *acquisition) observations() observations {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.observed
}

func (a *acquisition) token() uint64 { return a.observations().acquired.Token }

// heldName returns the member that a request for a pool has acquired, and otherwise the name of the request.
func (a *acquisition) heldName() string {
	if a.OneOf != nil && closed(a.acquired) {
		return a.observations().acquired.Name
	}
	return a.Name
}

// hasOwner reports whether an owner that the cluster shows is that of the acquisition. On the queue of a pool, it has a
// suffix.
func (a *acquisition) hasOwner(shown string) bool {
	return strings.TrimSuffix(shown, " (pool queue)") == a.Owner
}

// leave makes the block end, now or as soon as it is entered, and does not wait for the result.
func (a *acquisition) leave() *acquisition {
	a.send(protocol.OpRelease)
	return a
}

// cancel interrupts the acquire or the block, and does not wait for the result.
func (a *acquisition) cancel() *acquisition {
	a.send(protocol.OpCancel)
	return a
}

// release waits until the lock is acquired, leaves the block and requires a clean release.
func (a *acquisition) release() { a.awaitAcquired().leave().awaitOutcome(protocol.Released) }

// forceRelease ends the lock in the cluster, as an administrator would.
func (a *acquisition) forceRelease() {
	a.update(func(o *observations) { o.forced = protocol.Now() })
	a.scene.must(a.scene.cluster.Observer().ForceRelease(a.scene.ctx, a.heldName(), a.token()))
}

// releaseAll releases acquisitions concurrently.
func (s *scene) releaseAll(all []*acquisition) {
	var releases []func()
	for _, a := range all {
		releases = append(releases, a.release)
	}
	s.concurrently(releases...)
}

// revoke ends the renewals of the lock after the grace period, as an administrator would.
func (a *acquisition) revoke(grace time.Duration) {
	a.scene.must(a.scene.cluster.Observer().Revoke(a.scene.ctx, a.Name, a.token(), grace))
}

func (a *acquisition) awaitAcquired() *acquisition { return a.await(a.acquired, "enter its block") }
func (a *acquisition) awaitLost() *acquisition     { return a.await(a.lost, "report the loss") }
func (a *acquisition) awaitEnded() *acquisition    { return a.await(a.ended, "end") }

// awaitOutcome waits until the acquisition ends and requires one of the given outcomes.
func (a *acquisition) awaitOutcome(want ...protocol.Outcome) {
	if got := a.awaitEnded().observations().ended; !slices.Contains(want, got.Outcome) {
		a.scene.failf("%s ended as %q, want %q %s", a.ID, got.Outcome, want, got.Error)
	}
}

func (a *acquisition) await(event <-chan struct{}, action string) *acquisition {
	select {
	case <-event:
	case <-a.ended:
		if !closed(event) {
			a.scene.must(a.endedEarly(action))
		}
	case <-time.After(poll.Patience):
		a.scene.failf("%s did not %s within %v", a.ID, action, poll.Patience)
	case <-a.scene.ctx.Done():
		a.scene.must(context.Cause(a.scene.ctx))
	}
	return a
}

func (a *acquisition) endedEarly(action string) error {
	ended := a.observations().ended
	return fmt.Errorf("%s did not %s: it ended as %q %s", a.ID, action, ended.Outcome, ended.Error)
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
