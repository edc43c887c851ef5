package oracle

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/semanode/sema"
)

// The checks in this file cover the periods in which clients believed that they held a lock.

// possession is a period in which a client believes that it holds a lock, or in which a released lock
// is retained for its minimum hold time.
type possession struct {
	*grant
	from, until time.Duration
	op          *Op // that acquired it, nil if it was not recorded
	text        string
}

// exclusion implements [Exclusion].
func exclusion(e *evidence) (f finding) {
	for _, s := range e.semaphores {
		for b, concurrent := range e.overlaps(s) {
			all := []sema.Terms{b.terms()}
			for _, a := range concurrent {
				all = append(all, a.terms())
			}
			if fit(all...) {
				continue
			}
			together := true // no single holder conflicts with b, only all of them together
			for _, a := range concurrent {
				if !fit(a.terms(), b.terms()) {
					together = false
					f.add(e.atOnce(s, a, b))
				}
			}
			if together {
				f.add(e.atOnce(s, append(concurrent, b)...))
			}
		}
	}
	return f
}

// overlaps yields each possession of a semaphore with the earlier ones that are still active when it
// begins. A period that begins exactly when another ends does not overlap it.
func (e *evidence) overlaps(s *semaphore) iter.Seq2[possession, []possession] {
	return func(yield func(possession, []possession) bool) {
		var concurrent []possession
		for _, b := range e.possessions(s) {
			concurrent = slices.DeleteFunc(concurrent, func(a possession) bool { return a.until <= b.from })
			if slices.ContainsFunc(concurrent, func(a possession) bool { return a.token == b.token }) {
				continue
			}
			if !yield(b, slices.Clone(concurrent)) {
				return
			}
			concurrent = append(concurrent, b)
		}
	}
}

// atOnce reports holders that must not hold the semaphore concurrently. The last argument is the one
// that began last.
func (e *evidence) atOnce(s *semaphore, all ...possession) Violation {
	from := all[len(all)-1].from
	until := all[0].until
	var ops []*Op
	var tokens, texts, log []string
	for _, p := range all {
		until = min(until, p.until)
		ops = append(ops, p.op)
		tokens = append(tokens, strconv.FormatUint(p.token, 10))
		texts = append(texts, p.text)
		log = append(log, e.log.describe(p.token)...)
	}
	many := "two"
	last := len(tokens) - 1
	if last > 1 {
		many = strconv.Itoa(len(all))
	}
	return newViolation(fmt.Sprintf("%s clients held %q at once, from %s to %s, with tokens %s and %s",
		many, s.name, clock(from), clock(until), strings.Join(tokens[:last], ", "), tokens[last]), ops, append(texts, log...)...)
}

// possessions returns the possessions of a semaphore in the order in which they begin, without
// empty ones.
func (e *evidence) possessions(s *semaphore) []possession {
	var all []possession
	handled := map[uint64]bool{}
	for _, h := range s.holds {
		handled[h.Token] = true
		all = append(all, possession{grant: s.byToken[h.Token], from: h.From, until: h.Until, op: e.ops[h.Op], text: h.String()})
	}
	valid := map[uint64]time.Duration{} // by token: end of validity according to the client's own calls
	for _, op := range s.ops {
		token := cmp.Or(op.acquired(), op.touched())
		if g := s.byToken[token]; g != nil {
			valid[token] = max(valid[token], op.Start+g.timeout-sema.DriftMargin(g.timeout))
		}
	}
	for _, g := range s.tokens {
		if g.acknowledged && !handled[g.token] {
			all = append(all, possession{grant: g, from: g.by.End, until: valid[g.token], op: g.by})
		}
	}
	gone := map[uint64]time.Duration{} // by token: when a release began, or the client learned that the lock was gone
	note := func(token uint64, at time.Duration) {
		if first, ok := gone[token]; !ok || at < first {
			gone[token] = at
		}
	}
	for _, g := range s.tokens {
		for _, op := range g.releases {
			note(g.token, op.Start)
		}
	}
	for _, op := range s.ops {
		if op.Kind == Touch && op.Class == NotHeld {
			note(op.Token, op.End)
		}
	}
	for i, b := range all {
		if at, ok := gone[b.token]; ok {
			all[i].until = min(b.until, at)
		}
		if b.kept > all[i].until && !b.forcedBy(b.kept) {
			all[i].until = b.kept
			all[i].text = fmt.Sprintf("%s to %s: %q is held by %s, token %d, with a minimum hold time of %v",
				clock(b.from), clock(b.kept), s.name, b.by.Client, b.token, b.terms().AtLeast)
		} else if b.text == "" {
			all[i].text = fmt.Sprintf("%s to %s: %s, from call %d, believed that it held %q, token %d",
				clock(b.from), clock(all[i].until), b.op.Client, b.op.ID, s.name, b.token)
		}
	}
	all = slices.DeleteFunc(all, func(b possession) bool { return b.from >= b.until })
	slices.SortStableFunc(all, func(a, b possession) int { return cmp.Compare(a.from, b.from) })
	return all
}

// releasedBy reports whether a release of the lock had begun at the given time. If so, the semaphore
// may get its next holder before the client learns that its lock is lost.
func (g *grant) releasedBy(at time.Duration) bool {
	return slices.ContainsFunc(g.releases, func(op *Op) bool { return op.Start <= at })
}

// toldInTime implements [ToldInTime].
func toldInTime(e *evidence) (f finding) {
	for _, s := range e.semaphores {
		for _, h := range s.holds {
			if !h.Lost || h.Until <= h.From { // it was lost before the client had it
				continue
			}
			own := e.ops[h.Op]
			if h.Deadline != 0 && h.Until > h.Deadline {
				f.add(newViolation(fmt.Sprintf("%s learned at %s that its lock on %q, "+
					"token %d, was lost; its deadline was %s",
					h.Client, clock(h.Until), s.name, h.Token, clock(h.Deadline)), []*Op{own}, h.String()))
			}
			next := slices.IndexFunc(s.ops, func(op *Op) bool {
				g := s.byToken[h.Token]
				return op.acquired() > h.Token && op.End < h.Until && !fit(op.Terms, g.terms()) && !g.releasedBy(op.End)
			})
			if next >= 0 {
				f.add(newViolation(fmt.Sprintf("%s learned at %s that its lock on %q, "+
					"token %d, was lost; another client had already received token %d at %s",
					h.Client, clock(h.Until), s.name, h.Token, s.ops[next].Info.Token, clock(s.ops[next].End)), []*Op{own, s.ops[next]},
					append([]string{h.String()}, e.log.describe(h.Token)...)...))
			}
		}
	}
	return f
}
