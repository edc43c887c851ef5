package oracle

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// The checks in this file follow operators' limits through the log. The checks of the callers' own permit limits ignore
// them, so a limit can never excuse a holder.

// limit is an operator's limit on a name. The zero value is no limit.
type limit struct {
	set     bool
	permits int
	owner   string
}

// limitOf converts a limit that the service reported. l may be nil.
func limitOf(l *sema.Limit) limit {
	if l == nil {
		return limit{}
	}
	return limit{set: true, permits: l.Permits, owner: l.Owner}
}

func (l limit) paused() bool { return l.set && l.permits == 0 }

// admits reports whether the limit allows a request to hold a name together with others. A request that is heavier
// than a positive limit may run alone. Like [fit], it duplicates the rule of the service.
func (l limit) admits(request sema.Terms, others []sema.Terms) bool {
	switch {
	case !l.set:
		return true
	case len(others) == 0:
		return !l.paused()
	}
	weights := max(1, request.Weight)
	for _, t := range others {
		weights += max(1, t.Weight)
	}
	return weights <= l.permits
}

// String describes the limit.
func (l limit) String() string {
	if !l.set {
		return "no limit"
	}
	return fmt.Sprintf("the limit %d of %s", l.permits, l.owner)
}

// limitChange is a command that set or cleared a limit.
type limitChange struct {
	limit limit
	entry Entry
}

// limitLog tracks the limits that the log's commands request.
type limitLog struct {
	changes map[string][]limitChange // by name, in log order
	decided map[sema.Attempt]bool    // attempts that may not change a limit any more; Client and Seq only
	// replaced has the previous limit of the name that the current command changes. That command may first make
	// grants that were already due, to which the previous limit still applies.
	replaced map[string]limit
}

func newLimitLog() limitLog {
	return limitLog{changes: map[string][]limitChange{}, decided: map[sema.Attempt]bool{},
		replaced: map[string]limit{}}
}

// of returns the current limit of a name.
func (l *limitLog) of(name string) limit {
	changes := l.changes[name]
	if len(changes) == 0 {
		return limit{}
	}
	return changes[len(changes)-1].limit
}

// firstPaused returns the first name of a request that is currently paused, or "".
func (l *limitLog) firstPaused(parts []part) string {
	for _, p := range parts {
		if l.of(p.name).paused() {
			return p.name
		}
	}
	return ""
}

// lastPauseEnd returns the end of a name's latest pause that had begun at the given time. That is zero if there is no
// such pause, and the maximum duration if it never ended.
func (l *limitLog) lastPauseEnd(name string, at time.Duration) time.Duration {
	end := time.Duration(math.MaxInt64)
	for _, c := range slices.Backward(l.changes[name]) {
		switch {
		case !c.limit.paused():
			end = c.entry.At
		case c.entry.At <= at:
			return end
		}
	}
	return 0
}

// trackLimit records the limit that a command sets or clears, and checks that each attempt does so only once. It must
// be called before the command's grants are checked.
func (a *logCheck) trackLimit(e Entry, c fsm.Command, r fsm.Result, report reporter) {
	l := &a.operator
	clear(l.replaced)
	attempt := sema.Attempt{Client: c.Attempt.Client, Seq: c.Attempt.Seq}
	switch {
	case r.Err != nil, c.Kind != fsm.SetLimit:
	case l.decided[attempt] && !attempt.Client.IsZero():
		a.coverage.LimitDuplicates++
		if !r.Limit.Repeated {
			report("a duplicate changed the limit of %q again", c.Name)
		}
	default:
		l.decided[attempt] = true
		a.changeLimit(e, c)
	}
}

func (a *logCheck) changeLimit(e Entry, c fsm.Command) {
	l := &a.operator
	var next limit
	if !c.Limit.Clear {
		next = limit{set: true, permits: c.Limit.Permits, owner: c.Owner}
	}
	l.replaced[c.Name] = l.of(c.Name)
	l.changes[c.Name] = append(l.changes[c.Name], limitChange{next, e})
	a.coverage.LimitChanges++
	a.inspect([]part{{name: c.Name}})
}

// checkWithinLimit checks that a new lock stays within the limit of one of its names.
func (a *logCheck) checkWithinLimit(token uint64, p part, report reporter) {
	var holders []sema.Terms
	for _, h := range a.active[p.name] {
		holders = append(holders, h.terms(p.name))
	}
	current := a.operator.of(p.name)
	previous, changing := a.operator.replaced[p.name]
	switch {
	case changing && current.admits(p.terms, holders) && !previous.admits(p.terms, holders):
		a.coverage.GrantsByLimitChange++
	case current.admits(p.terms, holders):
	case changing && previous.admits(p.terms, holders):
	default:
		report("token %d of %q was granted with %d other holders, which exceeds %v", token, p.name, len(holders), current)
	}
}

// checkStoredLimits checks that the state has exactly the limits that the log has set.
func (a *logCheck) checkStoredLimits(m *fsm.Machine, report reporter) {
	stored := map[string]limit{}
	for _, l := range m.Limits("") {
		stored[l.Name] = limitOf(&l)
	}
	for _, name := range a.inspected {
		if want := a.operator.of(name); stored[name] != want {
			report("%q has %v, want %v", name, stored[name], want)
		}
	}
}

// withoutPause returns s without the reservation that shows a pause, and checks that exactly the paused names have one.
func (a *logCheck) withoutPause(s sema.Semaphore, report reporter) sema.Semaphore {
	shown := len(s.Reservations) > 0 && s.Reservations[0].WaitingFor == sema.PausedName
	if l := a.operator.of(s.Name); shown != l.paused() {
		report("%q has %v, but its reservations are %+v", s.Name, l, s.Reservations)
	}
	if shown {
		s.Reservations = s.Reservations[1:]
		s.Reserved--
	}
	return s
}
