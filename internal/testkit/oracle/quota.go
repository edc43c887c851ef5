package oracle

import (
	"maps"
	"math"

	"github.com/semanode/sema/fsm"
)

// quotaCheck counts locks and waiters independently of the state machine, and compares the counts with
// the quotas that the commands carry.
type quotaCheck struct {
	accounts map[requester]*fsm.Account // of each admitted request; nil if it has no identity
	tickets  map[uint64]requester       // by number

	charged   []*fsm.Account // of the requests that the current entry admitted
	uncharged bool           // the entry also changed a limit or admitted a request without an identity, which no quota limits
	limited   bool           // an earlier command had an account
	previous  usage          // after the previous entry
	deferred  bool           // that entry deferred grants
}

// usage holds the counts that quotas limit. A multi-lock counts once for each name.
type usage struct {
	holds, tickets map[string]int // by identity; holds includes tickets
	// allHolds includes the waiters that need no lock to end for each of their names, and allNames includes
	// the paused names and those that waiters have requested. Waiters become locks without passing another quota check.
	allHolds, allNames int
}

func newQuotaCheck() quotaCheck {
	return quotaCheck{accounts: map[requester]*fsm.Account{}, tickets: map[uint64]requester{}}
}

// addCommand records the requests that a command admitted.
func (q *quotaCheck) addCommand(c fsm.Command, r fsm.Result) {
	var requests []requester
	admitted := r.New
	switch by := (requester{c.Name, c.Owner}); c.Kind {
	case fsm.Acquire:
		requests = append(requests, by)
		if _, again := q.tickets[r.Ticket]; r.Ticket != 0 && !again {
			q.tickets[r.Ticket] = by
			admitted = true
		}
	case fsm.SetLimit:
		q.uncharged = true
	case fsm.Swap:
		for _, step := range c.Swap.Steps {
			if step.Action == fsm.SwapGrant {
				requests = append(requests, requester{step.Name, step.Owner})
			}
		}
		admitted = r.Swap != nil && r.Swap.Applied && !r.Swap.Repeated
	}
	for _, by := range requests {
		switch {
		case admitted && c.Account != nil:
			q.accounts[by] = c.Account
			q.charged = append(q.charged, c.Account)
		case admitted:
			q.accounts[by] = nil
			q.uncharged = true
		}
	}
}

// checkQuotas checks the quotas of the requests that an entry admitted. The cluster's usage may exceed its
// quotas because of requests without an identity, but others must not add to that.
func (l *replayedLog) checkQuotas(e Entry, m *fsm.Machine) {
	q := &l.quotas
	defer func() {
		q.charged = nil
		q.uncharged = false
		q.deferred = m.Unserved()
	}()
	if !q.limited && len(q.charged) == 0 {
		return
	}
	now := l.usage(m)
	check := func(what string, used, before int, quota uint32) {
		if quota != 0 && used > max(int(quota), before) {
			l.reporter(e)("there are %d %s, which exceeds the quota of %d", used, what, quota)
		}
	}
	for _, a := range q.charged {
		check("locks and waiters of "+a.Identity, now.holds[a.Identity], 0, a.Holds)
		check("waiters of "+a.Identity, now.tickets[a.Identity], 0, a.Tickets)
		if q.limited && !q.uncharged && !q.deferred {
			check("locks in the cluster", now.allHolds, q.previous.allHolds, a.AllHolds)
			check("locked or requested names", now.allNames, q.previous.allNames, a.AllNames)
		}
	}
	q.previous = now
	q.limited = true
}

func (l *replayedLog) usage(m *fsm.Machine) usage {
	u := usage{holds: map[string]int{}, tickets: map[string]int{}}
	names := map[string]bool{}
	maps.DeleteFunc(l.active, func(_ string, holds []*loggedHold) bool { return len(holds) == 0 })
	for name, holds := range l.active {
		names[name] = true
		u.allHolds += len(holds)
		for _, h := range holds {
			if a := l.quotas.accounts[l.grants[h.token].requester]; a != nil {
				u.holds[a.Identity]++
			}
		}
	}
	m.Tickets(0, math.MaxInt, func(p fsm.Place) {
		by := l.quotas.tickets[p.Number]
		parts := l.partsOf(by)
		for _, p := range parts {
			names[p.name] = true
		}
		if len(parts) > 1 || !parts[0].terms.Exclusive() {
			u.allHolds += len(parts)
		}
		if a := l.quotas.accounts[by]; a != nil {
			u.holds[a.Identity] += len(parts)
			u.tickets[a.Identity] += len(parts)
		}
	})
	for name := range l.operator.changes {
		if l.operator.of(name).paused() {
			names[name] = true
		}
	}
	u.allNames = len(names)
	return u
}
