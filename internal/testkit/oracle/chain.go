package oracle

import (
	"cmp"
	"fmt"
	"slices"
	"sort"

	"github.com/semanode/sema"
)

// chain holds the grant and end events of a semaphore's locks. Grants happen in token order. A lock
// ends at any time after its grant, and after all other events unless a constraint requires an earlier
// end.
type chain struct {
	tokens []*grant
	events []holdEvents // by index of the token
	// longest[i] is the maximum of the earliest ends of tokens 0 to i. It is set by tighten.
	longest []int
}

// holdEvents are the events in the life of a lock.
type holdEvents struct {
	grant event
	// finish is when the client releases or loses the lock and can no longer renew it. end is when its
	// permits become free, which may be later if it has a minimum hold time.
	finish, end event
}

// event is an event with the range of timeline positions in which it must have happened.
type event struct{ earliest, latest bound }

// bound is a timeline position that limits an event, and the reason for the limit.
type bound struct {
	at int
	reason
}

// reason is a sentence for the report, and the ops that it is about.
type reason struct {
	text string
	ops  []*Op
}

func because(ops []*Op, format string, args ...any) reason {
	return reason{fmt.Sprintf(format, args...), ops}
}

func newChain(tokens []*grant) *chain {
	c := &chain{tokens: tokens, events: make([]holdEvents, len(tokens)), longest: make([]int, len(tokens))}
	for i := range c.events {
		e := &c.events[i]
		e.grant.latest.at = never
		e.finish.latest.at = never
		e.end.latest.at = never
	}
	return c
}

// find returns the index of a token, false if the chain does not have it.
func (c *chain) find(token uint64) (int, bool) {
	return slices.BinarySearchFunc(c.tokens, token, func(g *grant, token uint64) int { return cmp.Compare(g.token, token) })
}

func (e *event) notBefore(at int, why reason) {
	if at > e.earliest.at {
		e.earliest = bound{at, why}
	}
}

func (e *event) notAfter(at int, why reason) {
	if at < e.latest.at {
		e.latest = bound{at, why}
	}
}

// tighten propagates the bounds between events: a lock cannot end before it is finished, and a grant
// cannot be later than the next grant or the end of its own lock. If an event's range becomes empty,
// tighten returns the two conflicting reasons. The earliest positions of grants need no propagation,
// because any conflict with them is already found here.
func (c *chain) tighten() (conflict []reason) {
	last := bound{at: never}
	for i := len(c.events) - 1; i >= 0; i-- {
		e := &c.events[i]
		e.end.notBefore(e.finish.earliest.at, e.finish.earliest.reason)
		for _, b := range []bound{last, e.end.latest, e.finish.latest} {
			e.grant.notAfter(b.at, b.reason)
		}
		last = e.grant.latest
	}
	longest := 0
	for i, e := range c.events {
		longest = max(longest, e.end.earliest.at)
		c.longest[i] = longest
		for _, e := range []event{e.grant, e.finish, e.end} {
			if e.earliest.at > e.latest.at {
				return []reason{e.earliest.reason, e.latest.reason}
			}
		}
	}
	return nil
}

// heldAt returns the indexes, below the given one, of the locks that are held at a position if every
// lock is granted as late and ends as early as possible.
func (c *chain) heldAt(at, below int) (holds []int) {
	for i := below - 1; i >= 0 && c.longest[i] > at; i-- {
		if c.events[i].end.earliest.at > at {
			holds = append(holds, i)
		}
	}
	return holds
}

// overLimit returns the reasons why lock i cannot have been granted because too many permits were taken
// at every possible time, or nil.
func (c *chain) overLimit(i int) []reason {
	granted := c.events[i].grant.latest
	return c.tooMany(c.heldAt(granted.at, i), c.tokens[i].terms(), granted.reason)
}

// tooMany returns the reasons why the given locks block a request with options t, or nil if they do
// not. If a single lock blocks it, the others are omitted.
func (c *chain) tooMany(holds []int, t sema.Terms, why reason) (conflict []reason) {
	all := []sema.Terms{t}
	for _, i := range holds {
		end := c.events[i].end.earliest.reason
		if !fit(c.tokens[i].terms(), t) {
			return []reason{end, why}
		}
		all = append(all, c.tokens[i].terms())
		conflict = append(conflict, end)
	}
	if len(holds) == 0 || fit(all...) {
		return nil
	}
	return append(conflict, why)
}

// absence is a response that claims that, at some point during the call, a specific lock was not held
// or enough permits were free for a request.
type absence struct {
	span
	token int        // index of the token that was not held, or -1 for a claim about free permits
	ended bool       // the lock was not even retained for its minimum hold time
	terms sema.Terms // options of the request that fit; exclusive if the semaphore was free
}

// excluded returns the reasons why an absence is impossible, or nil. The chain must be tightened. A
// possible absence is true when every lock is granted as late and ends as early as possible; the
// package documentation explains why one order satisfies all absences.
func (c *chain) excluded(a absence) []reason {
	if a.token < 0 {
		return c.neverFits(a)
	}
	e := &c.events[a.token]
	over := e.finish.earliest
	if a.ended {
		over = e.end.earliest
	}
	if over.at <= a.to || e.grant.latest.at >= a.from {
		return nil
	}
	return []reason{e.grant.latest.reason, over.reason, a.claim()}
}

// neverFits looks for a position with enough free permits: at the start of the call, or where a lock
// ends during it. If there is none, it returns the reasons.
func (c *chain) neverFits(a absence) []reason {
	grantedBefore := func(at int) int {
		return sort.Search(len(c.events), func(i int) bool { return c.events[i].grant.latest.at >= at })
	}
	positions := []int{a.from}
	for _, i := range c.heldAt(a.from, grantedBefore(a.to)) {
		if at := c.events[i].end.earliest.at; at <= a.to {
			positions = append(positions, at)
		}
	}
	slices.Sort(positions)
	var conflict []reason
	for _, at := range slices.Compact(positions) {
		before := grantedBefore(at)
		conflict = c.tooMany(c.heldAt(at, before), a.terms, a.claim())
		if conflict == nil {
			return nil
		}
		conflict = append([]reason{c.events[before-1].grant.latest.reason}, conflict...)
	}
	return conflict
}

// claim returns what the response claims.
func (a absence) claim() reason {
	what := "free"
	switch {
	case a.token >= 0:
		what = fmt.Sprintf("not held with token %d", a.Op.Token)
	case a.terms != (sema.Terms{}):
		what = "with enough free permits"
	}
	return because([]*Op{a.Op}, "call %d found it %s, between %s and %s", a.ID, what, clock(a.Start), clock(a.End))
}

// conflict returns nil if some order of events satisfies all absences and permit limits. Otherwise it
// returns reasons that contradict each other.
func (c *chain) conflict(absences []absence) []reason {
	if conflict := c.tighten(); conflict != nil {
		return conflict
	}
	for i := range c.tokens {
		if conflict := c.overLimit(i); conflict != nil {
			return conflict
		}
	}
	for _, a := range absences {
		if conflict := c.excluded(a); conflict != nil {
			return conflict
		}
	}
	return nil
}
