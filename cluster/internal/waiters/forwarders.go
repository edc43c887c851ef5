package waiters

import (
	"errors"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/failpoint"
)

// A member that is frozen or partitioned does not close its connections, so the waits that it forwarded appear to be
// connected. A grant sent to one of them would be lost, but could not be undone, and would block the lock for its
// whole TTL. The leader therefore ends these calls as if their connection had broken. If the member recovers, its
// clients receive the error and resume with the same attempt.

// errSilentForwarder ends a call whose forwarding member misses heartbeats.
var errSilentForwarder = errors.New("the node that forwarded the request is not responding to the leader")

// minSilence keeps scheduling delays from disconnecting waiters if the election timeout is very short.
const minSilence = 500 * time.Millisecond

// forwarders tracks the members through which clients wait. The zero value treats no member as silent.
type forwarders struct {
	silence func(nodeID string) time.Duration // time since the member's last heartbeat response
	limit   time.Duration                     // a member is silent after this long
	calls   map[string]int                    // number of registered calls, by node ID
}

func (f *forwarders) tracks(call *Call) bool { return call.forwarder != "" && f.silence != nil }

func (f *forwarders) add(call *Call) {
	if f.tracks(call) {
		call.arrived = time.Now()
		f.calls[call.forwarder]++
	}
}

func (f *forwarders) remove(call *Call) {
	if !f.tracks(call) {
		return
	}
	if f.calls[call.forwarder]--; f.calls[call.forwarder] == 0 {
		delete(f.calls, call.forwarder)
	}
}

func (f *forwarders) isSilent(nodeID string) bool {
	return f.silence(nodeID) > f.limit && !failpoint.On(failpoint.SilentGrant)
}

// disconnectIfSilent ends a registered call if its forwarder is silent, and reports whether it did. The arrival of the
// call counts as a response, so a member that can forward calls but misses heartbeats still serves its clients. ws.mu
// is held.
func (ws *Registry) disconnectIfSilent(call *Call) bool {
	f := &ws.forwarders
	if !f.tracks(call) || time.Since(call.arrived) <= f.limit || !f.isSilent(call.forwarder) {
		return false
	}
	call.disconnected = true
	ws.leave(call, false)
	call.failIfQueued(&sema.OutcomeUnknownError{Cause: errSilentForwarder})
	return true
}

// DisconnectSilent ends the calls of all silent members. Their linger periods then run concurrently, instead of one
// after the other as each waiter reaches the head of its queue.
func (ws *Registry) DisconnectSilent() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for nodeID := range ws.forwarders.calls {
		if !ws.forwarders.isSilent(nodeID) {
			continue
		}
		for _, w := range ws.byAttempt {
			if w.call != nil && w.call.forwarder == nodeID {
				ws.disconnectIfSilent(w.call)
			}
		}
	}
}
