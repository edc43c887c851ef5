package oracle

import (
	"fmt"
	"time"

	"github.com/semanode/sema/fsm"
)

// The checks in this file compare the grants in the log with what their callers received.

// rejectedHoldsNothing reports each lock that an acquire still had, or was granted, after it had returned
// a definite result without that lock.
func rejectedHoldsNothing(e *evidence) (f finding) {
	if e.log == nil {
		return finding{skipped: "a journal is needed to determine which locks a rejected caller was granted"}
	}
	for i := range e.history.Ops {
		op := &e.history.Ops[i]
		if !op.acquires() || !op.final() {
			continue
		}
		for _, token := range e.log.grantedTo[requester{op.Name, op.Owner}] {
			if token != op.acquired() && !e.log.lostBy(token, op.End) {
				f.add(newViolation(fmt.Sprintf("the acquire of %q by %s returned at %s without token %d, but held it then or later",
					op.Name, op.Owner, clock(op.End), token), []*Op{op}, e.log.describe(token)...))
			}
		}
	}
	return f.summarized()
}

// grantDelivered reports each grant of which a connected waiter was not notified within the time that a
// call may take.
func grantDelivered(e *evidence) (f finding) {
	if e.log == nil {
		return finding{skipped: "a journal is needed to determine when waiters were granted their locks"}
	}
	reachable := byMachine(e.limits.Timing.Reachable)
	check := func(op *Op, start, end time.Duration, resumes bool) {
		for _, token := range e.log.grantedTo[requester{op.Name, op.Owner}] {
			for _, p := range reachable.during(op.Client, start, end) {
				if (resumes || p.From <= start) && e.undelivered(token, p, start, end) {
					f.add(newViolation(fmt.Sprintf("%s was granted %q, token %d, but was still waiting at %s, "+
						"although %s could reach a working leader from %s to %s; the limit is %v",
						op.Owner, op.Name, token, clock(min(end, p.To)), p.Machine, clock(p.From), clock(p.To), p.Limit),
						[]*Op{op}, append(e.log.describe(token), e.limits.Timing.faultsNear(start, end)...)...))
					break
				}
			}
		}
	}
	for i := range e.history.Ops {
		if op := &e.history.Ops[i]; op.Kind == Wait && op.Outcome != Pending && op.Protocol != OverHTTP {
			check(op, op.Start, op.End, true)
		}
	}
	for i := range e.history.Requests { // an HTTP request does not notice that a fault has broken its connection
		if r := &e.history.Requests[i]; r.Kind == Wait {
			check(e.ops[r.Op], r.Start, r.End, false)
		}
	}
	return f.summarized()
}

// undelivered reports whether a wait from start to end outlasted the time by which it had to return a lock,
// given one period in which its client could reach a leader.
func (e *evidence) undelivered(token uint64, p Reachability, start, end time.Duration) bool {
	granted := e.log.grants[token].entry.At
	if start < p.From { // the client may be sleeping before its next try
		p.From += e.limits.Timing.MaxBackoff
	}
	due := max(granted, start, p.From) + p.Limit
	if due >= min(end, p.To) {
		return false
	}
	if !e.log.lostBy(token, due) {
		return true
	}
	// The lock may expire or be undone before it is due, but only if the waiter was not connected.
	by := e.log.lost[token].by
	return max(start, p.From+p.Limit) <= granted && by != fsm.ForceRelease && by != fsm.Release
}
