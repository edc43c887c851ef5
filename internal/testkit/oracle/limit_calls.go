package oracle

import (
	"fmt"
	"slices"

	"github.com/semanode/sema"
)

// The checks in this file compare the limits in the log with the calls of operators and readers.

// limitVerdict checks that each call that sets or clears a limit takes effect at most once, and exactly once before it
// returns if it succeeds. A delayed duplicate can therefore not undo a later change. It also checks that reads and
// refusals report a limit that was in force during the call. It requires a journal.
var limitVerdict = verdict{"operator limits", operatorLimits}

// changesLimit reports whether the op sets or clears a limit.
func (o *Op) changesLimit() bool { return o.Kind == SetLimit || o.Kind == ClearLimit }

// requestedLimit returns the limit that the op sets, which is none if it clears one.
func (o *Op) requestedLimit() limit {
	if o.Kind == ClearLimit {
		return limit{}
	}
	return limit{set: true, permits: o.Permits, owner: o.Owner}
}

// attributedChange is a change in the log, and the call that made it, or nil.
type attributedChange struct {
	limitChange
	by *Op
}

func operatorLimits(e *evidence) (f finding) {
	if e.log == nil {
		return finding{skipped: "a journal is needed to determine when limits changed"}
	}
	changes := map[string][]attributedChange{}
	for _, s := range e.semaphores {
		changes[s.name] = e.attributeChanges(&f, s)
	}
	for i := range e.history.Ops {
		if op := &e.history.Ops[i]; op.reportsLimit() {
			checkReportedLimit(&f, op, changes)
		}
	}
	return f.summarized()
}

// attributeChanges finds a separate call for each change of a name's limit, and a change for each successful call.
func (e *evidence) attributeChanges(f *finding, s *semaphore) (changes []attributedChange) {
	var unused []*Op
	for _, op := range s.ops {
		if op.changesLimit() && op.Outcome != Failed {
			unused = append(unused, op)
		}
	}
	for _, c := range e.log.operator.changes[s.name] {
		by := callOf(c, unused)
		if by == nil {
			f.add(Violation{Text: fmt.Sprintf("entry %d (term %d), stored at %s, gave %q %v, but every call that requested that "+
				"had failed, returned or already taken effect", c.entry.Index, c.entry.Term, clock(c.entry.At), s.name, c.limit)})
		}
		unused = slices.DeleteFunc(unused, func(op *Op) bool { return op == by })
		if by != nil && by.Outcome != OK { // its response does not show that the entry was committed
			by = nil
		}
		changes = append(changes, attributedChange{c, by})
	}
	for _, op := range unused {
		if op.Outcome == OK {
			f.add(newViolation(fmt.Sprintf("%s gave %q %v, but the log has no such change during the call",
				op.Client, s.name, op.requestedLimit()), []*Op{op}))
		}
	}
	return changes
}

// callOf returns the call that made a change, or nil. Clears have no owner, so several calls may match. It then returns
// the one that must take effect first, which leaves the most choices for later changes.
func callOf(c limitChange, calls []*Op) (best *Op) {
	for _, op := range calls {
		returned := op.Outcome == OK && op.End < c.entry.At
		switch {
		case op.requestedLimit() != c.limit, op.Start > c.entry.At, returned:
		case best == nil, needsEntrySooner(op, best):
			best = op
		}
	}
	return best
}

// needsEntrySooner reports whether op has less time left to take effect than other.
func needsEntrySooner(op, other *Op) bool {
	if op.Outcome == OK && other.Outcome == OK {
		return op.End < other.End
	}
	return op.Outcome == OK
}

// reportsLimit reports whether the op's response shows a name's limit, or at least that the name is not paused. The
// limits in HTTP responses are not recorded.
func (o *Op) reportsLimit() bool {
	switch {
	case o.Protocol == OverHTTP:
		return false
	case o.Kind == Get:
		return o.Outcome == OK || o.Class == NotFound
	}
	return o.Kind == Acquire && o.Outcome == OK && o.Info.Status == sema.OwnedBySomeoneElse
}

// checkReportedLimit checks a response against each limit that may have been in force during its call.
func checkReportedLimit(f *finding, op *Op, changes map[string][]attributedChange) {
	name := op.Name
	if op.multi() {
		name = op.Info.Name
	}
	reported := limitOf(op.Info.Limit())
	explains := func(l limit) bool {
		if op.Class == NotFound {
			return !l.paused()
		}
		return l == reported
	}
	var oldest attributedChange // the last change that certainly preceded the call
	for _, c := range slices.Backward(changes[name]) {
		if c.entry.At <= op.End && explains(c.limit) {
			return
		}
		if c.by != nil && precedes(c.by, op) {
			oldest = c
			break
		}
	}
	if !explains(oldest.limit) {
		f.add(newViolation(fmt.Sprintf("%s found %q with %v, but it had %v, and no later change explains that",
			op.Client, name, reported, oldest.limit), []*Op{oldest.by, op}))
	}
}
