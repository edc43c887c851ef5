package history

import (
	"cmp"
	"fmt"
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
	terms       map[requester]sema.Terms // as requested
	queued      map[requester]fsm.Time   // when the requester last joined the queue, in cluster time
	changed     map[string]fsm.Time      // by name: when a non-exclusive semaphore last lost a holder or a waiter
	maxOverstay time.Duration            // see Limits.Overstay
	clock       fsm.Time                 // cluster time at the latest entry
	storedAt    time.Duration            // when the latest entry with a command was stored
	pauses      []pause                  // ascending
	violations  []string
}

// loggedHold is a hold as the log grants it.
type loggedHold struct {
	token    uint64
	name     string
	terms    sema.Terms // as requested
	slots    []int
	deadline fsm.Time
	kept     fsm.Time // end of the minimum hold time
	finished bool     // released before kept
	ended    bool
	leases   []lease // one for each change of deadline, in log order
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
		terms:  map[requester]sema.Terms{},
		queued: map[requester]fsm.Time{}, changed: map[string]fsm.Time{}}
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

func (a *logCheck) checkCommand(e Entry, c fsm.Command, r fsm.Result) {
	report := func(format string, args ...any) {
		a.violations = append(a.violations, fmt.Sprintf("entry %d (term %d), stored at %s: ",
			e.Index, e.Term, clock(e.At))+fmt.Sprintf(format, args...))
	}
	a.storedAt = e.At
	if c.Kind == fsm.Acquire && c.Terms != nil {
		a.terms[requester{c.Name, c.Owner}] = *c.Terms
	}
	a.checkEffects(c, effects(r), report)
	switch h := a.holds[r.Info.Token]; {
	case r.Err != nil:
	case r.Ticket != 0 && c.Kind == fsm.Acquire:
		a.queued[requester{c.Name, c.Owner}] = a.clock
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
		if r.Deadline < h.deadline {
			report("a renewal shortened the deadline of token %d of %q by %v", r.Info.Token, c.Name, time.Duration(h.deadline-r.Deadline))
		}
		a.setDeadline(h, r.Deadline)
		a.checkDeadline(h, r.Info.Timeout, report)
	}
	a.checkFinished(c.Name, report)
}

// checkFinished checks that released locks end after their minimum hold time: immediately if a command
// uses their name, and soon otherwise.
func (a *logCheck) checkFinished(name string, report func(string, ...any)) {
	a.finished = slices.DeleteFunc(a.finished, func(h *loggedHold) bool {
		late := a.clock >= h.kept && h.name == name || a.running(h.kept) > a.maxOverstay
		if late {
			report("token %d of %q was released, but was still held %v after its minimum hold time",
				h.token, h.name, time.Duration(a.clock-h.kept))
		}
		return late
	})
}

// checkEffects checks the locks that a command ended and granted. The ends come before the grants,
// except for a lock that the same command granted.
func (a *logCheck) checkEffects(c fsm.Command, all []fsm.Effect, report func(string, ...any)) {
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
		if a.holds[f.Ended] == nil {
			continue
		}
		since := max(due, a.queued[requester{g.Info.Name, g.Info.Owner}])
		if late := a.running(since); late > a.maxOverstay {
			report("token %d of %q stayed expired for %v while %s waited for it", f.Ended, c.Name, late, g.Info.Owner)
		}
	}
	end()
}

func grantedBy(f fsm.Effect) uint64 {
	if f.Granted == nil {
		return 0
	}
	return f.Granted.Info.Token
}

// grant checks that a new lock fits within the permit limit and shares no slot.
func (a *logCheck) grant(info sema.Info, deadline fsm.Time, report func(string, ...any)) {
	terms := a.terms[requester{info.Name, info.Owner}]
	h := &loggedHold{token: info.Token, name: info.Name, terms: terms, slots: info.Slots(), kept: a.clock.Add(terms.AtLeast)}
	a.setDeadline(h, deadline)
	all := []sema.Terms{terms}
	for _, other := range a.active[h.name] {
		all = append(all, other.terms)
		if intersect(h.slots, other.slots) {
			report("tokens %d and %d of %q have overlapping slots %v and %v", other.token, h.token, h.name, other.slots, h.slots)
		}
	}
	if !fit(all...) {
		report("token %d of %q was granted with %d other holders, which exceeds the permit limit", h.token, h.name, len(all)-1)
	}
	a.holds[h.token] = h
	a.active[h.name] = append(a.active[h.name], h)
	a.checkDeadline(h, info.Timeout, report)
}

func (a *logCheck) checkDeadline(h *loggedHold, timeout time.Duration, report func(string, ...any)) {
	if valid := time.Duration(h.deadline - a.clock); valid > max(timeout, time.Duration(h.kept-a.clock)) {
		report("token %d of %q is valid for another %v, but the requested TTL was %v", h.token, h.name, valid, timeout)
	}
}

// end checks that a lock lasted for its minimum hold time, unless it was force-released or its grant
// was undone.
func (a *logCheck) end(h *loggedHold, c fsm.Command, report func(string, ...any)) {
	if h.ended {
		return
	}
	undone := c.Kind == fsm.ForceRelease || c.Kind == fsm.Cancel || c.Kind == fsm.Release && c.Token == 0
	if early := time.Duration(h.kept - a.clock); early > 0 && !undone {
		report("token %d of %q freed its permits %v before its minimum hold time ended", h.token, h.name, early)
	}
	h.ended = true
	a.noteDeparture(h.name)
	is := func(other *loggedHold) bool { return other == h }
	a.active[h.name] = slices.DeleteFunc(a.active[h.name], is)
	a.finished = slices.DeleteFunc(a.finished, is)
}

// noteDeparture records that a holder or waiter left, so that a blocked request may now fit. An expired
// non-exclusive lock is not reclaimed while that would admit no waiter.
func (a *logCheck) noteDeparture(name string) {
	if all := a.active[name]; len(all) > 0 && !all[0].terms.Exclusive() {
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
	if !g.acknowledged || !ended || end.finished || end.by != fsm.Expire && end.by != fsm.Acquire ||
		g.unlockedAt >= 0 && g.unlockedAt <= end.entry.At || end.entry.At >= g.expiry {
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
