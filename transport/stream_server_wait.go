package transport

import (
	"context"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/access"
)

// waitState belongs to a call that waits without a goroutine. The stream's mu guards it.
type waitState struct {
	begun bool        // by the backend's StartWait
	timer *time.Timer // nil: no deadline
}

// startWait lets a call wait in line without a goroutine, if the backend can do that. Calls that
// are traced have one, as their spans come from the code that runs there.
func (s *serverStream) startWait(call *serverCall) (started bool) {
	if s.waiter == nil || call.Span != nil {
		return false
	}
	if err := s.h.waits.reserve(startedBytes, call.Retry); err != nil {
		call.Err = err
		call.Answered()
		return true
	}
	call.reserved = true
	if !s.waiter.StartWait(&call.Started) {
		call.reserved = false
		s.h.waits.release(startedBytes)
		return false
	}
	s.mu.Lock()
	if s.open[call.id] != call || call.cancel != nil { // it is answered, or was passed on
		s.mu.Unlock()
		return true
	}
	call.wait.begun = true
	if !call.Deadline.IsZero() {
		call.wait.timer = time.AfterFunc(time.Until(call.Deadline), func() { s.waiter.EndWait(&call.Started, context.DeadlineExceeded) })
	}
	s.mu.Unlock()
	if s.h.stopping.Err() != nil || !s.mayStillWait(call) { // watchWaits may have looked before wait.begun was set
		s.waiter.EndWait(&call.Started, context.Canceled)
	}
	return true
}

// stopWaiting gives back the timer and the memory of a call that waited without a goroutine. The
// stream's mu is held.
func (call *serverCall) stopWaiting() {
	if call.wait.timer != nil {
		call.wait.timer.Stop()
	}
	call.wait = waitState{}
	if call.reserved {
		call.reserved = false
		call.stream.h.waits.release(startedBytes)
	}
}

// Placed implements [PlaceAsker].
func (call *serverCall) Placed(p sema.Place) { call.stream.queuePlace(call, p) }

// cancelCause returns why a call was canceled. Callers also cancel when their time is up, which is
// something else: see untilDeadline.
func (call *serverCall) cancelCause() error {
	if !call.Deadline.IsZero() && time.Until(call.Deadline) <= sameMoment {
		return context.DeadlineExceeded
	}
	return context.Canceled
}

// mayStillWait reports whether the caller still has the right to what a call waits for. Without it
// the call must not be granted anything later.
func (s *serverStream) mayStillWait(call *serverCall) bool {
	if s.caller == nil {
		return true
	}
	k := s.caller.authenticate()
	return k.err == nil && k.id.May(access.Acquire, call.Name) == nil
}

// cancelWaits ends the calls that wait without a goroutine and for which those returns true.
func (s *serverStream) cancelWaits(those func(*serverCall) bool) {
	s.mu.Lock()
	var all []*serverCall
	for _, call := range s.open {
		if call.wait.begun {
			all = append(all, call)
		}
	}
	s.mu.Unlock()
	for _, call := range all {
		if those(call) {
			s.waiter.EndWait(&call.Started, context.Canceled)
		}
	}
}

// watchWaits ends calls that wait without a goroutine when the server stops, so that their clients
// take their places in line to another node, and when their caller loses the right to wait.
func (s *serverStream) watchWaits() (stop func()) {
	if s.waiter == nil {
		return func() {}
	}
	unstop := context.AfterFunc(s.h.stopping, func() { s.cancelWaits(func(*serverCall) bool { return true }) })
	if s.caller == nil {
		return func() { unstop() }
	}
	remove := s.caller.control.OnChange(func() { s.cancelWaits(func(call *serverCall) bool { return !s.mayStillWait(call) }) })
	return func() { unstop(); remove() }
}
