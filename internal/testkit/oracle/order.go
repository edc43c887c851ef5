package oracle

import (
	"cmp"
	"fmt"
	"slices"
)

// The checks in this file cover the tokens in responses, and the order in which clients are served.

// genuine implements [Genuine].
func genuine(e *evidence) (f finding) {
	type shown struct {
		requester
		token uint64
	}
	reported := map[shown]bool{}
	for _, s := range e.semaphores {
		for _, op := range s.ops {
			key := shown{requester{s.name, op.Info.Owner}, op.shownToken()}
			if key.token == 0 || reported[key] {
				continue
			}
			if v, wrong := e.invented(op); wrong {
				reported[key] = true
				f.add(v)
			}
		}
	}
	return f
}

// invented reports a lock in a response that was never requested, or that is not in the log.
func (e *evidence) invented(op *Op) (Violation, bool) {
	token := op.Info.Token
	owner := op.Info.Owner
	requested := e.acquires[requester{op.Name, owner}]
	switch {
	case op.Info.Name != "" && op.Info.Name != op.Name:
		return newViolation(fmt.Sprintf("the request was for %q, but the response was for %q", op.Name, op.Info.Name), []*Op{op}), true
	case owner == "": // a history written by hand
		return Violation{}, false
	case op.acquired() != 0 && owner != op.Owner:
		return newViolation(fmt.Sprintf("%s received the lock of %s on %q, token %d",
			op.Owner, owner, op.Name, token), []*Op{op, requested}), true
	case op.acquired() != 0 && op.Info.Sharing().Terms != op.Terms.Canonical():
		return newViolation(fmt.Sprintf("%s requested %q with options %+v, but was granted it with %+v",
			op.Owner, op.Name, op.Terms.Canonical(), op.Info.Sharing().Terms), []*Op{op}), true
	case requested == nil:
		return newViolation(fmt.Sprintf("%s was reported to hold %q, token %d, but never requested it",
			owner, op.Name, token), []*Op{op}), true
	case precedes(op, requested):
		return newViolation(fmt.Sprintf("%s was reported to hold %q, token %d, before it requested it",
			owner, op.Name, token), []*Op{op, requested}), true
	case e.log == nil:
		return Violation{}, false
	}
	switch g, ok := e.log.grants[token]; {
	case !ok || !g.includes(requester{op.Name, owner}):
		return newViolation(fmt.Sprintf("%s was reported to hold %q, token %d, but the log has no such grant", owner, op.Name, token),
			[]*Op{op, requested}, e.log.describe(token)...), true
	case g.entry.At > op.End:
		return newViolation(fmt.Sprintf("%s was reported to hold %q, token %d, before any node had logged the grant",
			owner, op.Name, token),
			[]*Op{op, requested}, e.log.describe(token)...), true
	}
	return Violation{}, false
}

// tokensRise implements [TokensRise].
func tokensRise(e *evidence) (f finding) {
	var acquired []*Op
	given := map[uint64]*Op{}
	for _, s := range e.semaphores {
		for _, op := range s.ops {
			token := op.acquired()
			if token == 0 {
				continue
			}
			acquired = append(acquired, op)
			if other := given[token]; other != nil && other.original() != op.original() {
				f.add(newViolation(fmt.Sprintf("token %d was granted to two acquires",
					token), []*Op{other, op}))
			}
			given[token] = op
		}
	}
	seen := make([]*Op, 0, len(e.seen))
	for token, op := range e.seen {
		seen = append(seen, op)
		if answers := e.described[token]; len(answers) > 1 {
			f.add(newViolation(fmt.Sprintf("token %d was reported for different locks", token), answers))
		}
	}
	slices.SortFunc(seen, func(a, b *Op) int {
		return cmp.Or(cmp.Compare(a.EndSeq, b.EndSeq), cmp.Compare(a.End, b.End), cmp.Compare(a.Info.Token, b.Info.Token))
	})
	slices.SortStableFunc(acquired, byStart)
	slices.SortStableFunc(f.violations, func(a, b Violation) int { return cmp.Compare(a.Text, b.Text) })
	var highest *Op // the op with the highest token observed before this acquire began
	for _, op := range acquired {
		for len(seen) > 0 && precedes(seen[0], op) {
			if highest == nil || seen[0].Info.Token > highest.Info.Token {
				highest = seen[0]
			}
			seen = seen[1:]
		}
		if highest != nil && highest.Info.Token >= op.Info.Token {
			f.add(newViolation(fmt.Sprintf("token %d was granted to an acquire that "+
				"began after token %d had been seen",
				op.Info.Token, highest.Info.Token), []*Op{highest, op}))
		}
	}
	return f
}

// firstComeFirstServed implements [FIFO].
func firstComeFirstServed(e *evidence) (f finding) {
	if e.log == nil {
		f.skipped = "a journal is needed to determine which waiters left the queue: " +
			"waiters whose position ever increased are ignored"
	}
	for _, s := range e.semaphores {
		var placed, served []*Op
		for _, op := range s.ops {
			if op.acquired() == 0 {
				continue
			}
			served = append(served, op)
			if op.Kind == Wait && len(op.Places) > 0 && op.blocksLater() && e.stayed(op) && !e.mayHaveBeenParked(op) {
				placed = append(placed, op)
			}
		}
		slices.SortStableFunc(placed, func(a, b *Op) int {
			return cmp.Or(cmp.Compare(a.Places[0].Seq, b.Places[0].Seq), cmp.Compare(a.Places[0].At, b.Places[0].At))
		})
		var last *Op // the wait with the highest token among those that were queued before op began
		for _, op := range served {
			for len(placed) > 0 && before(placed[0].Places[0].At, placed[0].Places[0].Seq, op.Start, op.StartSeq) {
				if last == nil || placed[0].Info.Token > last.Info.Token {
					last = placed[0]
				}
				placed = placed[1:]
			}
			if last != nil && last.Info.Token > op.Info.Token {
				f.add(newViolation(fmt.Sprintf("%s was waiting for %q before %s "+
					"requested it, but was served later: tokens %d and %d",
					last.Client, s.name, op.Client, last.Info.Token, op.Info.Token), []*Op{last, op}))
			}
		}
	}
	return f
}

// blocksLater reports whether a wait keeps all later requests from acquiring its name. A multi-lock does so
// only for its first name, and only if its reservation leaves no permits.
func (o *Op) blocksLater() bool {
	if o.whole == nil {
		return true
	}
	return o.Name == o.whole.Name && o.Terms.Exclusive()
}

// mayHaveBeenParked reports whether a pause of another name may have taken a multi-lock out of the queue of its first.
// Later requests may then acquire that name. [ByTheLog] checks that the multi-lock returns ahead of those that still wait.
func (e *evidence) mayHaveBeenParked(op *Op) bool {
	if e.log == nil {
		return false
	}
	others := e.log.partsOf(requester{op.Name, op.Owner})[1:]
	return slices.ContainsFunc(others, func(p part) bool {
		resumed := e.log.operator.lastPauseEnd(p.name, op.End)
		return resumed > 0 && resumed >= op.Start
	})
}

// stayed reports whether a wait remained in the queue without interruption, as far as is known.
func (e *evidence) stayed(op *Op) bool {
	if e.log != nil {
		q := e.log.queues[requester{op.Name, op.Owner}]
		return q != nil && !q.left && len(q.tickets) == 1 && q.grants == 1
	}
	for i, place := range op.Places[1:] {
		if place.Position > op.Places[i].Position {
			return false
		}
	}
	return true
}
