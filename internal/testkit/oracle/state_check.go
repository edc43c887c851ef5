package oracle

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// The checks in this file read the replayed state after each entry, because results do not show
// reservations, or the deadlines of a multi-lock's other names. They compare the state with the requests
// and with the locks that logCheck has tracked. They cover the names that a multi-lock, cutoff or limit has used.

// waiter is a request with a ticket.
type waiter struct {
	owner   string
	parts   []part
	ticket  uint64
	arrival int // counts the tickets in log order
	// stuck is the name at which only expired locks have blocked the waiter since stuckSince, or empty.
	stuck      string
	stuckSince fsm.Time

	hasReservations bool // after the previous entry
	wasParked       bool // it has waited for a paused name other than its first
}

// progress is where a waiter appears in the state.
type progress struct{ queued, reserved []string }

// checkState checks the state after an entry, and returns the number of reservations.
func (a *logCheck) checkState(e Entry, m *fsm.Machine) (reservations int) {
	if len(a.inspected) == 0 || len(a.violations) > 0 { // a wrong state would be reported again at every entry
		return 0
	}
	report := a.reporter(e)
	seen := map[*waiter]*progress{}
	progressOf := func(name, owner string) (*waiter, *progress) {
		w := a.waiters[requester{name, owner}]
		if w == nil {
			report("%s is waiting for %q without having requested it", owner, name)
			w = &waiter{owner: owner, parts: []part{{name: name}}}
		}
		if seen[w] == nil {
			seen[w] = new(progress)
		}
		return w, seen[w]
	}
	a.checkStoredLimits(m, report)
	complete := true
	for _, name := range a.inspected {
		s := a.withoutPause(m.Semaphores([]string{name})[0], report)
		reservations += s.Reserved
		a.checkHolders(s, m, report)
		if len(s.Line) < s.Waiting || len(s.Reservations) < s.Reserved {
			complete = false
			continue
		}
		var queue, reserved []*waiter
		for _, t := range s.Line {
			w, p := progressOf(name, t.Owner)
			queue = append(queue, w)
			p.queued = append(p.queued, name)
		}
		for _, r := range s.Reservations {
			w, p := progressOf(name, r.Owner)
			reserved = append(reserved, w)
			p.reserved = append(p.reserved, name)
		}
		a.checkQueue(name, queue, reserved, m.Unserved(), report)
	}
	for _, w := range slices.SortedFunc(maps.Keys(seen), byArrival) {
		if complete {
			a.checkProgress(w, seen[w], m.Unserved(), report)
		}
	}
	return reservations
}

// checkProgress checks in which queue a waiter is, and which names it has reserved. If deferred is set, the waiter may not
// have followed the start or end of a pause yet.
func (a *logCheck) checkProgress(w *waiter, p *progress, deferred bool, report reporter) {
	parks := a.level >= fsm.LevelParking
	paused := a.operator.firstPaused(w.parts)
	onlyQueued := len(p.queued) == 1 && len(p.reserved) == 0
	switch {
	case parks && onlyQueued && p.queued[0] == paused:
		a.noteParked(w, paused)
	case parks && onlyQueued && deferred:
	case parks && paused != "" && !deferred:
		report("%s is queued for %q and has reserved %q, although %q is paused", w.owner, p.queued, p.reserved, paused)
	case !w.isAt(p):
		report("%s is queued for %q and has reserved %q; want one queue, and reservations of the names before it",
			w.owner, p.queued, p.reserved)
	}
	w.hasReservations = len(p.reserved) > 0
}

// noteParked records that a waiter is in the queue of a paused name, without reservations.
func (a *logCheck) noteParked(w *waiter, at string) {
	w.stuck = "" // the pause blocks it now
	if w.hasReservations {
		a.coverage.ParkingsWithReservations++
	}
	if at != w.parts[0].name && !w.wasParked {
		w.wasParked = true
		a.coverage.ParkedMultiLocks++
	}
}

func byArrival(v, w *waiter) int { return cmp.Compare(v.arrival, w.arrival) }

// isAt reports whether the waiter is in one queue, and has reserved exactly the names before that one.
func (w *waiter) isAt(p *progress) bool {
	return len(p.queued) == 1 && indexOf(w.parts, p.queued[0]) == len(p.reserved) &&
		!slices.ContainsFunc(p.reserved, func(name string) bool { return indexOf(w.parts, name) >= len(p.reserved) })
}

func (w *waiter) terms(name string) sema.Terms { return w.parts[indexOf(w.parts, name)].terms }

// checkHolders checks that a name is held by exactly the locks that include it, each with the deadline of
// its latest grant or renewal. A multi-lock thus has all of its names or none, and one lease.
func (a *logCheck) checkHolders(s sema.Semaphore, m *fsm.Machine, report reporter) {
	if want := len(a.active[s.Name]); s.Holding != want {
		report("%q has %d holders, but %d locks that include it were granted and have not ended", s.Name, s.Holding, want)
	}
	for _, h := range a.active[s.Name] {
		switch d, ok := m.DeadlineOf(s.Name, h.token); {
		case !ok:
			report("token %d has not ended, but does not hold %q", h.token, s.Name)
		case d.At != h.deadline:
			report("the deadline of token %d on %q is off by %v from the lease that its holder was given",
				h.token, s.Name, time.Duration(d.At-h.deadline))
		}
	}
}

// checkQueue checks the permit limit, the order of the queue, and that its head waits only for holders, older
// requests and the current limit. The oldest request therefore waits for no other, which rules out deadlock and
// starvation. deferred is set if the state machine left work for the next entry.
func (a *logCheck) checkQueue(name string, queue, reserved []*waiter, deferred bool, report reporter) {
	var held, valid, all, older []sema.Terms
	for _, h := range a.active[name] {
		held = append(held, h.terms(name))
		if h.deadline > a.clock {
			valid = append(valid, h.terms(name))
		}
	}
	for _, w := range reserved {
		all = append(all, w.terms(name))
		if len(queue) > 0 && w.arrival < queue[0].arrival {
			older = append(older, w.terms(name))
		}
	}
	if !fit(slices.Concat(held, all)...) {
		report("%q has %d holders and %d reservations, which exceeds the permit limit", name, len(held), len(all))
	}
	if len(queue) == 0 {
		return
	}
	if !slices.IsSortedFunc(queue, byArrival) {
		report("the queue of %q is not in the order in which its requests arrived", name)
	}
	head := queue[0]
	fitsWith := func(holders []sema.Terms) bool {
		others := slices.Concat(holders, older)
		return fit(append(others, head.terms(name))...) && a.operator.of(name).admits(head.terms(name), others)
	}
	switch {
	case !deferred && fitsWith(held):
		report("%s is waiting for %q, although no holder or older request blocks it, and it has %v", head.owner, name, a.operator.of(name))
	case !fitsWith(valid):
		head.stuck = ""
	case head.stuck != name:
		head.stuck = name
		head.stuckSince = a.clock
	case a.running(head.stuckSince) > a.maxOverstay:
		report("only expired locks have blocked %s at %q for %v", head.owner, name, a.running(head.stuckSince))
	}
	for _, w := range slices.Concat(queue[1:], reserved) {
		if w.stuck == name {
			w.stuck = ""
		}
	}
}

// inspect adds names to those that checkState reads.
func (a *logCheck) inspect(parts []part) {
	for _, p := range parts {
		if i, found := slices.BinarySearch(a.inspected, p.name); !found {
			a.inspected = slices.Insert(a.inspected, i, p.name)
		}
	}
}

// reporter records a violation.
type reporter func(format string, args ...any)

func (a *logCheck) reporter(e Entry) reporter {
	return func(format string, args ...any) {
		a.violations = append(a.violations, fmt.Sprintf("entry %d (term %d), stored at %s: ",
			e.Index, e.Term, clock(e.At))+fmt.Sprintf(format, args...))
	}
}
