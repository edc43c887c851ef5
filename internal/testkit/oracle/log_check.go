package oracle

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// logCheck finds errors in the log itself, regardless of what clients observed. The state machine that
// replays the log may have bugs, so its results are not trusted: its effects on locks are compared with
// the requests.
type logCheck struct {
	holds       map[uint64]*loggedHold   // by token
	active      map[string][]*loggedHold // by name, in the order of their grants
	finished    []*loggedHold            // released, but retained for their minimum hold time
	parts       map[requester][]part     // as requested, unless that was a plain exclusive lock
	waiters     map[requester]*waiter    // the latest of each requester, under each of its names
	arrivals    int
	level       int      // the highest feature level of any command
	inspected   []string // the names that checkState reads, ascending
	operator    limitLog
	floor       floorCheck
	coverage    Coverage
	queued      map[requester]fsm.Time // when the requester last joined the queue, in cluster time
	changed     map[string]fsm.Time    // by name: when a non-exclusive semaphore last lost a holder or a waiter
	maxOverstay time.Duration          // see Limits.Overstay
	clock       fsm.Time               // cluster time at the latest entry
	storedAt    time.Duration          // when the latest entry with a command was stored
	pauses      []pause                // ascending
	violations  []string
}

// loggedHold is a hold as the log grants it.
type loggedHold struct {
	token    uint64
	name     string           // the first name
	parts    []part           // as requested
	slots    map[string][]int // by name
	ttl      time.Duration
	cutoff   fsm.Time // when renewals end
	deadline fsm.Time
	kept     fsm.Time // end of the minimum hold time
	finished bool     // released before kept
	ended    bool
	swapped  bool    // a swap created it
	leases   []lease // one for each change of deadline, in log order
}

// terms returns the options that one name of the hold was requested with.
func (h *loggedHold) terms(name string) sema.Terms {
	return h.parts[max(0, indexOf(h.parts, name))].terms
}

// lease is the validity that a log entry gave a hold.
type lease struct {
	from   time.Duration // when the entry was stored, as an offset from the start of the history
	length time.Duration
}

// setDeadline records the deadline that the latest entry gave a hold.
func (a *logCheck) setDeadline(h *loggedHold, deadline fsm.Time) {
	h.deadline = deadline
	h.leases = append(h.leases, lease{a.storedAt, time.Duration(deadline - a.clock)})
}

// pause is a period of cluster time without entries, because the leader was paused and no other node
// could take over. Cluster time continues during a pause, but expired locks cannot be reclaimed.
type pause struct{ from, to fsm.Time }

// minPause is how long a gap between entries must be to count as a pause.
const minPause = time.Second

func newLogCheck(overstay time.Duration) logCheck {
	return logCheck{maxOverstay: overstay, holds: map[uint64]*loggedHold{}, active: map[string][]*loggedHold{},
		parts: map[requester][]part{}, waiters: map[requester]*waiter{},
		queued: map[requester]fsm.Time{}, changed: map[string]fsm.Time{}, operator: newLimitLog()}
}

// advance is called with the cluster time of each entry.
func (a *logCheck) advance(to fsm.Time) {
	if time.Duration(to-a.clock) > minPause {
		a.pauses = append(a.pauses, pause{a.clock, to})
	}
	a.clock = to
}

// running returns how much cluster time has passed since then, without the pauses.
func (a *logCheck) running(since fsm.Time) time.Duration {
	d := a.clock - since
	for _, p := range slices.Backward(a.pauses) {
		if p.to <= since {
			break
		}
		d -= p.to - max(p.from, since)
	}
	return time.Duration(d)
}

// addRequest records the names and options of an acquire.
func (a *logCheck) addRequest(c fsm.Command) {
	if c.Kind != fsm.Acquire || c.Terms == nil {
		return
	}
	parts := partsOf(c.Name, *c.Terms)
	for _, p := range parts {
		a.parts[requester{p.name, c.Owner}] = parts
	}
	if len(parts) > 1 || c.Terms.AtMost > 0 {
		a.inspect(parts)
	}
}

// partsOf returns all names of the request that includes the requester's name.
func (a *logCheck) partsOf(by requester) []part {
	if parts := a.parts[by]; parts != nil {
		return parts
	}
	return []part{{name: by.name}}
}

func (a *logCheck) checkCommand(e Entry, c fsm.Command, r fsm.Result) {
	report := a.reporter(e)
	a.storedAt = e.At
	a.level = max(a.level, c.Level())
	a.trackLimit(e, c, r, report)
	a.checkEffects(c, effects(r), report)
	switch h := a.holds[r.Info.Token]; {
	case c.Kind == fsm.Swap:
		a.checkSwap(c, r, report)
	case errors.As(r.Err, new(*sema.CutoffError)):
		a.coverage.RejectedRenewals++
		if h := a.holds[c.Token]; c.Kind == fsm.Touch && (h == nil || a.clock < h.cutoff) {
			report("a renewal of token %d of %q was rejected before its cutoff", c.Token, c.Name)
		}
	case r.Err != nil:
	case c.Kind == fsm.Revoke:
		if h := a.holds[c.Token]; h != nil {
			a.coverage.Revocations++
			h.cutoff = min(h.cutoff, a.clock.Add(c.Timeout))
			a.inspect(h.parts)
		}
	case r.Ticket != 0 && c.Kind == fsm.Acquire:
		a.enqueue(requester{c.Name, c.Owner}, r.Ticket)
	case r.Ticket != 0, c.Kind == fsm.Release && c.Token == 0:
		a.noteDeparture(c.Name)
	case r.Finished && r.Ended == 0:
		if h := a.holds[c.Token]; h != nil {
			h.finished = true
			a.setDeadline(h, h.kept)
			a.finished = append(a.finished, h)
		}
	case c.Kind == fsm.Acquire && r.Info.Status == sema.Acquired && h == nil:
		a.grant(r.Info, r.Deadline, report)
	case c.Kind == fsm.Touch && h != nil:
		a.renew(h, r.Deadline, report)
	}
	a.checkFinished(c.Name, report)
}

// enqueue records that an acquire has a ticket, which is not new if the acquire is a retry.
func (a *logCheck) enqueue(by requester, ticket uint64) {
	a.queued[by] = a.clock
	if w := a.waiters[by]; w != nil && w.ticket == ticket {
		return
	}
	a.arrivals++
	w := &waiter{owner: by.owner, parts: a.partsOf(by), ticket: ticket, arrival: a.arrivals}
	for _, p := range w.parts {
		a.waiters[requester{p.name, by.owner}] = w
	}
}

// renew checks that a successful renewal precedes the cutoff and gives a whole TTL.
func (a *logCheck) renew(h *loggedHold, deadline fsm.Time, report reporter) {
	switch {
	case a.clock >= h.cutoff:
		report("token %d of %q was renewed %v after its cutoff", h.token, h.name, time.Duration(a.clock-h.cutoff))
	case deadline < h.deadline:
		report("a renewal shortened the deadline of token %d of %q by %v", h.token, h.name, time.Duration(h.deadline-deadline))
	case deadline < a.clock.Add(h.ttl):
		report("a renewal of token %d of %q is valid for %v, but the TTL is %v", h.token, h.name, time.Duration(deadline-a.clock), h.ttl)
	}
	a.setDeadline(h, deadline)
	a.checkDeadline(h, report)
}

// checkFinished checks that released locks end after their minimum hold time: immediately if a command
// uses their name, and soon otherwise.
func (a *logCheck) checkFinished(name string, report reporter) {
	a.finished = slices.DeleteFunc(a.finished, func(h *loggedHold) bool {
		usedAfterMinimum := a.clock >= h.kept && indexOf(h.parts, name) >= 0
		late := usedAfterMinimum || a.running(h.kept) > a.maxOverstay
		if late {
			report("token %d of %q was released, but was still held %v after its minimum hold time",
				h.token, h.name, time.Duration(a.clock-h.kept))
		}
		return late
	})
}

// checkEffects checks the locks that a command ended and granted. The ends come before the grants,
// except for a lock that the same command granted. That one ends before the next grant.
func (a *logCheck) checkEffects(c fsm.Command, all []fsm.Effect, report reporter) {
	due := a.changed[c.Name] // the grants were impossible before this time
	end := func() {
		for _, f := range all {
			if h := a.holds[f.Ended]; h != nil {
				a.end(h, c, report)
			}
		}
	}
	end()
	for _, f := range all {
		if h := a.holds[f.Ended]; h != nil {
			due = max(due, h.deadline)
		}
	}
	slices.SortStableFunc(all, func(x, y fsm.Effect) int { return cmp.Compare(grantedBy(x), grantedBy(y)) })
	for _, f := range all {
		g := f.Granted
		if g == nil {
			continue
		}
		a.grant(g.Info, g.Deadline, report)
		end()
		if a.holds[f.Ended] == nil || slices.Contains(a.inspected, g.Info.Name) { // see checkQueue
			continue
		}
		since := max(due, a.queued[requester{g.Info.Name, g.Info.Owner}])
		if late := a.running(since); late > a.maxOverstay {
			report("token %d of %q stayed expired for %v while %s waited for it", f.Ended, c.Name, late, g.Info.Owner)
		}
	}
}

func grantedBy(f fsm.Effect) uint64 {
	if f.Granted == nil {
		return 0
	}
	return f.Granted.Info.Token
}

// grant checks a new lock against the operators' limits and the floor of tokens, and adds it.
func (a *logCheck) grant(info sema.Info, deadline fsm.Time, report reporter) {
	for _, p := range a.partsOf(requester{info.Name, info.Owner}) {
		a.checkWithinLimit(info.Token, p, report)
	}
	if w := a.waiters[requester{info.Name, info.Owner}]; w != nil && w.wasParked {
		a.coverage.GrantsAfterParking++
	}
	a.floor.grant(info, report)
	a.addHold(info, deadline, report)
}

// addHold checks that a new lock fits within the permit limit of each name and shares no slot.
func (a *logCheck) addHold(info sema.Info, deadline fsm.Time, report reporter) {
	parts := a.partsOf(requester{info.Name, info.Owner})
	terms := parts[0].terms
	h := &loggedHold{token: info.Token, name: parts[0].name, parts: parts, slots: map[string][]int{}, ttl: info.Timeout,
		kept: a.clock.Add(terms.AtLeast), cutoff: math.MaxInt64}
	if terms.AtMost > 0 {
		h.cutoff = a.clock.Add(terms.AtMost)
	}
	if len(parts) > 1 {
		a.coverage.MultiLocks++
	}
	for _, p := range info.Parts() {
		h.slots[p.Name] = p.Slots
	}
	for _, p := range parts {
		all := []sema.Terms{p.terms}
		for _, other := range a.active[p.name] {
			all = append(all, other.terms(p.name))
			if own, others := h.slots[p.name], other.slots[p.name]; intersect(own, others) {
				report("tokens %d and %d of %q have overlapping slots %v and %v", other.token, h.token, p.name, others, own)
			}
		}
		if !fit(all...) {
			report("token %d of %q was granted with %d other holders, which exceeds the permit limit", h.token, p.name, len(all)-1)
		}
		a.active[p.name] = append(a.active[p.name], h)
	}
	a.holds[h.token] = h
	a.setDeadline(h, deadline)
	a.checkDeadline(h, report)
}

func (a *logCheck) checkDeadline(h *loggedHold, report reporter) {
	if valid := time.Duration(h.deadline - a.clock); valid > max(h.ttl, time.Duration(h.kept-a.clock)) {
		report("token %d of %q is valid for another %v, but the requested TTL was %v", h.token, h.name, valid, h.ttl)
	}
}

// end checks that a lock lasted for its minimum hold time, unless it was force-released or its grant
// was undone.
func (a *logCheck) end(h *loggedHold, c fsm.Command, report reporter) {
	if h.ended {
		return
	}
	releaseByAttempt := c.Kind == fsm.Release && c.Token == 0
	undone := c.Kind == fsm.ForceRelease || c.Kind == fsm.Cancel || releaseByAttempt
	if early := time.Duration(h.kept - a.clock); early > 0 && !undone {
		report("token %d of %q freed its permits %v before its minimum hold time ended", h.token, h.name, early)
	}
	if early := time.Duration(h.deadline - a.clock); early > 0 && (c.Kind == fsm.Expire || c.Kind == fsm.Acquire || c.Kind == fsm.Revoke) {
		report("token %d of %q was reclaimed %v before its deadline", h.token, h.name, early)
	}
	h.ended = true
	is := func(other *loggedHold) bool { return other == h }
	for _, p := range h.parts {
		a.noteDeparture(p.name)
		a.active[p.name] = slices.DeleteFunc(a.active[p.name], is)
	}
	a.finished = slices.DeleteFunc(a.finished, is)
}

// noteDeparture records that a holder or waiter left, so that a blocked request may now fit. An expired
// non-exclusive lock is not reclaimed while that would admit no waiter.
func (a *logCheck) noteDeparture(name string) {
	if all := a.active[name]; len(all) > 0 && !all[0].terms(name).Exclusive() {
		a.changed[name] = a.clock
	}
}

// byTheLog implements [ByTheLog].
func byTheLog(e *evidence) (f finding) {
	if e.log == nil {
		return finding{skipped: "a journal is needed to check the log"}
	}
	for _, text := range slices.Concat(e.log.violations, e.log.unserved()) {
		f.add(Violation{Text: text})
	}
	for _, s := range e.semaphores {
		for _, g := range s.tokens {
			e.checkExpiry(&f, s, g)
			e.checkRelease(&f, s, g)
		}
	}
	return f
}

// unserved describes the waiters that disappeared from a queue without leaving it or being granted the
// lock.
func (l *replayedLog) unserved() (texts []string) {
	for by, q := range l.queues {
		gone := len(q.tickets) > 0 && !q.left && q.grants == 0
		for number := range q.tickets {
			gone = gone && !l.waiting[number]
		}
		if gone {
			texts = append(texts, fmt.Sprintf("%s was waiting for %q and disappeared from the queue without leaving "+
				"or being granted the lock", by.owner, by.name))
		}
	}
	slices.Sort(texts)
	return texts
}

// checkExpiry reports an acknowledged lock that the log reclaimed before its holder's deadline.
func (e *evidence) checkExpiry(f *finding, s *semaphore, g *grant) {
	end, ended := e.log.ended[g.token]
	reclaimed := end.by == fsm.Expire || end.by == fsm.Acquire
	if !g.acknowledged || !ended || end.finished || !reclaimed {
		return
	}
	unlocked := g.unlockedAt >= 0 && g.unlockedAt <= end.entry.At
	if unlocked || end.entry.At >= g.expiry {
		return
	}
	f.add(newViolation(fmt.Sprintf("%s held %q, token %d, valid until at least %s; the lock was reclaimed as expired at %s",
		g.by.Client, s.name, g.token, clock(g.expiry), clock(end.entry.At)), []*Op{g.by, g.extendedBy}, e.log.describe(g.token)...))
}

// checkRelease reports a release that took effect in the log but returned "not held".
func (e *evidence) checkRelease(f *finding, s *semaphore, g *grant) {
	end, ended := e.log.ended[g.token]
	if !ended || end.finished || end.by != fsm.Release || len(g.releases) != 1 {
		return
	}
	op := g.releases[0]
	if op.Kind != Release || op.Token != g.token || op.Outcome != Failed || op.Class != NotHeld ||
		end.entry.At < op.Start || end.entry.At > op.End {
		return
	}
	f.add(newViolation(fmt.Sprintf("%s released %q, token %d, but the response was \"not held\"", op.Client, s.name, g.token),
		[]*Op{g.by, op}, e.log.describe(g.token)...))
}
