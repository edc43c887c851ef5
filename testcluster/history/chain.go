package history

import (
	"fmt"
	"slices"
	"sort"

	"github.com/semanode/sema"
)

// chain has the grants and ends of a semaphore's holds. The grants must have happened in the order of their tokens. Each
// hold ends at any time after its grant, and after everything else if nothing says that it ended before.
type chain struct {
	tokens []*grant
	events []holdEvents // by index of the token
	// longest has for each token the latest of all earliest ends up to this one, once the chain is tightened.
	longest []int
}

// holdEvents are what happens to a hold.
type holdEvents struct {
	grant event
	// finish is when its client lets go of it, or loses it, and cannot touch it any more. end is when it makes room for
	// others, which may be later if it has a least duration.
	finish, end event
}

// event is something that happens once, with the places on the timeline between which that must have been.
type event struct{ earliest, latest bound }

// bound is a place, and why it is one.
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
		e.grant.latest.at, e.finish.latest.at, e.end.latest.at = never, never, never
	}
	return c
}

// find returns the index of a token, false if the chain does not have it.
func (c *chain) find(token uint64) (int, bool) {
	i := sort.Search(len(c.tokens), func(i int) bool { return c.tokens[i].token >= token })
	return i, i < len(c.tokens) && c.tokens[i].token == token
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

// tighten passes the bounds on from one event to others. No hold ends before it is finished, and no grant is later than
// the next one, or than the end of its own hold. It returns the two reasons that exclude each other if an event has no
// place left. The earliest places of grants need not be passed on: any conflict with them is found here already.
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

// standing returns the indexes of the holds that stand at a place if all are granted as late and end as early as they
// can, of those before the token with index below.
func (c *chain) standing(at, below int) (holds []int) {
	for i := below - 1; i >= 0 && c.longest[i] > at; i-- {
		if c.events[i].end.earliest.at > at {
			holds = append(holds, i)
		}
	}
	return holds
}

// crowded returns why a hold cannot have been granted: too much was taken whenever that may have been.
func (c *chain) crowded(i int) []reason {
	granted := c.events[i].grant.latest
	return c.tooMany(c.standing(granted.at, i), c.tokens[i].terms(), granted.reason)
}

// tooMany returns why these holds leave no room for somebody on these terms, or nil if they do. If one of them is enough
// for that, the others are left out.
func (c *chain) tooMany(holds []int, t sema.Terms, why reason) (conflict []reason) {
	all := []sema.Terms{t}
	for _, i := range holds {
		end := c.events[i].end.earliest.reason
		if !fit(c.tokens[i].terms(), t) {
			return []reason{end, why}
		}
		all, conflict = append(all, c.tokens[i].terms()), append(conflict, end)
	}
	if len(holds) == 0 || fit(all...) {
		return nil
	}
	return append(conflict, why)
}

// absence is an answer that says that something did not stand at some time between two places: the hold with a certain
// token, or so many that there was no room for somebody.
type absence struct {
	span
	token int        // index of the token that it was not held with, -1 if there was room
	ended bool       // it was not even kept for its least duration
	terms sema.Terms // of whoever there was room for: an exclusive lock if nobody held
}

// excluded returns why an absence cannot be true, or nil if it can, once the chain is tightened. If it can, it is true
// when every hold ends as early as it can and is granted as late as it can; see the package documentation for why that
// suits all absences at once.
func (c *chain) excluded(a absence) []reason {
	if a.token < 0 {
		return c.noRoom(a)
	}
	e := &c.events[a.token]
	over := e.finish.earliest
	if a.ended {
		over = e.end.earliest
	}
	if over.at <= a.to || e.grant.latest.at >= a.from {
		return nil
	}
	return []reason{e.grant.latest.reason, over.reason, a.says()}
}

// noRoom looks for a place with room: where the call begins, or later where a hold ends.
func (c *chain) noRoom(a absence) []reason {
	grantedBefore := func(at int) int {
		return sort.Search(len(c.events), func(i int) bool { return c.events[i].grant.latest.at >= at })
	}
	places := []int{a.from}
	for _, i := range c.standing(a.from, grantedBefore(a.to)) {
		if at := c.events[i].end.earliest.at; at <= a.to {
			places = append(places, at)
		}
	}
	slices.Sort(places)
	var conflict []reason
	for _, at := range slices.Compact(places) {
		before := grantedBefore(at)
		conflict = c.tooMany(c.standing(at, before), a.terms, a.says())
		if conflict == nil {
			return nil
		}
		conflict = append([]reason{c.events[before-1].grant.latest.reason}, conflict...)
	}
	return conflict
}

// says returns what the answer claims.
func (a absence) says() reason {
	what := "free"
	switch {
	case a.token >= 0:
		what = fmt.Sprintf("not held with token %d", a.Op.Token)
	case a.terms != (sema.Terms{}):
		what = "with enough free permits"
	}
	return because([]*Op{a.Op}, "call %d found it %s, between %s and %s", a.ID, what, clock(a.Start), clock(a.End))
}

// conflict returns nil if there is an order of events in which all absences are true and nobody is granted what is taken,
// and otherwise reasons that exclude each other.
func (c *chain) conflict(absences []absence) []reason {
	if conflict := c.tighten(); conflict != nil {
		return conflict
	}
	for i := range c.tokens {
		if conflict := c.crowded(i); conflict != nil {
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
