package waiters

import (
	"errors"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// This file cancels the tickets and undoes the grants of clients that did not resume. See [Registry]
// for why that is safe.

// A ProposeFunc proposes a command and later calls then with its result. If the proposal queue is full,
// it returns false and never calls then.
type ProposeFunc func(c fsm.Command, then func(r fsm.Result, err error)) bool

// UndoDeparted undoes the attempts of clients that did not resume in time.
func (ws *Registry) UndoDeparted(now time.Time, propose ProposeFunc) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, list := range []*[]departure{&ws.gone, &ws.lingering} {
		for range len(*list) { // only the current entries, because undo may append more
			d := (*list)[0]
			if d.dueAt.After(now) {
				break
			}
			if w := ws.byAttempt[d.id]; w != nil && w.call == nil && w.leftAt.Equal(d.leftAt) && !ws.undo(d.id, w, propose) {
				return
			}
			*list = (*list)[1:]
		}
		if len(*list) == 0 {
			*list = nil // frees the memory
		}
	}
}

// undo proposes to cancel an attempt's ticket or undo its grant. It forgets an attempt that has
// neither. It returns false if the proposal queue is full. ws.mu is held.
func (ws *Registry) undo(id sema.Attempt, w *waiter, propose ProposeFunc) bool {
	switch {
	case w.pending > 0: // an acquire is in flight, so it is not yet known what to undo
		ws.depart(id, w, true)
		return true
	case w.granted == 0 && !w.ticket:
		ws.forget(id)
		return true
	}
	c := fsm.Command{Kind: fsm.Cancel, Name: w.name, Attempt: id, Token: w.granted}
	left := w.leftAt
	return propose(c, func(r fsm.Result, err error) { ws.undoDecided(id, w, left, c, errors.Join(err, r.Err)) })
}

// undoDecided handles the result of an undo. left is the waiter's leftAt when the undo was proposed.
// The undo is retried if it failed, or if the ticket was granted just before it.
func (ws *Registry) undoDecided(id sema.Attempt, w *waiter, left time.Time, c fsm.Command, err error) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.byAttempt[id] != w {
		return
	}
	switch {
	case err != nil:
	case c.Token == 0:
		w.ticket = false
	case w.granted == c.Token:
		w.granted = 0
	}
	switch {
	case w.call != nil || !w.leftAt.Equal(left): // the client has resumed since
	case w.granted == 0 && !w.ticket:
		ws.forget(id)
	default:
		ws.depart(id, w, true)
	}
}

// gracePage is the number of tickets checked at a time after the grace period.
const gracePage = 1024

// UndoUnclaimed undoes the attempts of clients that were queued when this term began and did not resume
// within the grace period. It does nothing until that period has ended, and then processes one page of
// tickets per call.
func (ws *Registry) UndoUnclaimed(now time.Time, m *fsm.Machine, propose ProposeFunc) {
	if now.Before(ws.graceEnds) || !ws.isInGrace() {
		return
	}
	var page []fsm.Place
	next := m.Tickets(ws.lastChecked, gracePage, func(p fsm.Place) { page = append(page, p) })
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, p := range page {
		if _, served := ws.unclaimedGrants[AttemptID(p.Attempt)]; served { // granted after the page was read
			ws.lastChecked = p.Number
			continue
		}
		if !ws.addAndUndo(AttemptID(p.Attempt), &waiter{name: p.Name, ticket: true}, propose) {
			return
		}
		ws.lastChecked = p.Number
	}
	if next != 0 {
		return
	}
	for id, info := range ws.unclaimedGrants {
		if !ws.addAndUndo(id, &waiter{name: info.Name, granted: info.Token}, propose) {
			return
		}
		delete(ws.unclaimedGrants, id)
	}
	ws.seen = nil
}

// addAndUndo registers and undoes an attempt, unless its client has called this leader by now. ws.mu is
// held.
func (ws *Registry) addAndUndo(id sema.Attempt, w *waiter, propose ProposeFunc) bool {
	if ws.seen[id] || ws.byAttempt[id] != nil {
		return true
	}
	ws.byAttempt[id] = w
	if !ws.undo(id, w, propose) {
		ws.forget(id)
		return false
	}
	return true
}

func (ws *Registry) isInGrace() bool {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	return ws.seen != nil
}
