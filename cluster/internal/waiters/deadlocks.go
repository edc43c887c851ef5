package waiters

import (
	"maps"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/core/nesting"
	"github.com/semanode/sema/internal/deadlock"
)

// pollGap is how long a waiter without a call still counts as part of a deadlock. An HTTP client continues a long
// wait with a series of requests.
const pollGap = time.Second

// A notice is the deadlock to report to an attempt.
type notice struct {
	deadlock *sema.Deadlock // nil if it has ended
	position int            // the queue position with which it was last reported, or 0
}

// Nested returns the enclosing locks of the attempts that have declared any, or nil.
func (ws *Registry) Nested() map[sema.Attempt]*nesting.List {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if len(ws.nested) == 0 {
		return nil
	}
	return maps.Clone(ws.nested)
}

// MarkLeaving sets Leaving for the waiters whose clients are disconnected.
func (ws *Registry) MarkLeaving(waiters []deadlock.Waiter) {
	now := time.Now()
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for i := range waiters {
		w := ws.byAttempt[waiters[i].Attempt]
		disconnected := w != nil && w.call == nil && now.Sub(w.leftAt) >= pollGap
		waiters[i].Leaving = w == nil || disconnected
	}
}

// SetDeadlocks replaces the current deadlocks. Their members are notified by the next ReportPositions, and so are
// the members of those that have ended.
func (ws *Registry) SetDeadlocks(reports []*deadlock.Report) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, n := range ws.notices {
		n.deadlock = nil
	}
	for _, r := range reports {
		for _, m := range r.Members {
			if ws.notices[m.Attempt] == nil {
				ws.notices[m.Attempt] = new(notice)
			}
			ws.notices[m.Attempt].deadlock = &r.Deadlock
		}
	}
	for id, n := range ws.notices {
		if n.deadlock == nil && !ws.isOutdated(ws.byAttempt[id]) {
			delete(ws.notices, id)
		}
	}
}

// isOutdated reports whether w, which may be nil, has a call whose deadlock has changed since its last position.
// ws.mu is held.
func (ws *Registry) isOutdated(w *waiter) bool {
	if w == nil || w.call == nil {
		return false
	}
	n := ws.notices[w.call.id]
	return n != nil && n.deadlock != w.call.deadlock
}

// report reports a queue position to a call, together with its deadlock. ws.mu is held.
func (ws *Registry) report(call *Call, p sema.Place) {
	call.deadlock = nil
	if n := ws.notices[call.id]; n != nil {
		call.deadlock = n.deadlock
		n.position = p.Position
		p.Deadlock = deadlock.Clone(n.deadlock) // the caller may be in this process
	}
	call.reportPosition(p)
}

// reportFirst reports the initial position of a call that is queued behind holder. That of a retry is not known, and
// is reported only to repeat a deadlock. ws.mu is held.
func (ws *Registry) reportFirst(call *Call, holder *sema.Info) {
	if n := ws.notices[call.id]; n != nil && n.position != 0 {
		ws.report(call, sema.Place{Position: n.position, Holder: *holder})
	} else if !call.started.Retry { // a new waiter is the last in the queue
		ws.report(call, sema.Place{Position: holder.Waiting, Holder: *holder})
	}
}
