package oracle

import (
	"cmp"
	"fmt"

	"github.com/semanode/sema"
)

// nothingLost implements [NothingLost].
func nothingLost(e *evidence) (f finding) {
	if e.logErr != nil {
		f.add(Violation{Text: "cannot replay the log: " + e.logErr.Error()})
	}
	if e.log == nil {
		f.skipped = "a journal is needed to check that acknowledged grants are in the log"
	}
	for _, s := range e.semaphores {
		for _, g := range s.tokens {
			if g.acknowledged {
				e.checkInLog(&f, s, g)
				e.checkNotGoneEarly(&f, s, g)
			}
		}
		for _, h := range s.holds {
			e.checkHandleKept(&f, s, h)
		}
	}
	return f
}

// checkInLog reports an acknowledged lock that the log did not grant to its owner.
func (e *evidence) checkInLog(f *finding, s *semaphore, g *grant) {
	if e.log == nil {
		return
	}
	if logged, ok := e.log.grants[g.token]; ok && logged.includes(requester{s.name, g.owner}) {
		return
	}
	f.add(newViolation(fmt.Sprintf("%s was granted %q, token %d, but the grant is not in the log", g.by.Client, s.name, g.token),
		[]*Op{g.by}, e.log.describe(g.token)...))
}

// checkNotGoneEarly reports the first response that shows an acknowledged lock to be gone while it had
// to be held.
func (e *evidence) checkNotGoneEarly(f *finding, s *semaphore, g *grant) {
	for _, op := range s.ops {
		if op.final() && e.contradicts(s, op, g) && precedes(g.by, op) && (g.mustBeHeld(op) || endsEarly(op, g)) {
			f.add(newViolation(fmt.Sprintf("%s held %q, token %d, valid until at least %s; the lock was gone by %s without a release",
				g.by.Client, s.name, g.token, clock(g.expiry), clock(op.End)), []*Op{g.by, g.extendedBy, op},
				e.log.describe(g.token)...))
			return
		}
	}
}

// endsEarly reports whether op reclaimed the lock before it could have expired.
func endsEarly(op *Op, g *grant) bool {
	return op.shownToken() == g.token && op.Info.Status == sema.ForcedReleased && op.Kind == Acquire && op.End < g.expiry
}

// contradicts reports whether the response implies that g was not held at some point during the call.
func (e *evidence) contradicts(s *semaphore, op *Op, g *grant) bool {
	other := op.shownToken() != 0 && op.shownToken() != g.token && !fit(s.shownTerms(op), g.terms())
	revokeWithoutMinimum := op.Kind == Revoke && g.kept == 0
	switch {
	case (op.Kind == Touch || revokeWithoutMinimum) && op.Class == NotHeld:
		return op.Token == g.token
	case (op.Kind == Get || op.Kind == Force || op.Kind == Revoke) && op.Class == NotFound:
		return true
	case op.Outcome != OK:
		return false
	case op.Kind == Touch, op.Kind == Get:
		return other
	case !op.acquires():
		return false
	}
	switch op.Info.Status {
	case sema.OwnedBySomeoneElse:
		return other && (!e.limits.SpuriousRefusals || op.Info.Token > g.token)
	case sema.ReleasedInTheMeanTime:
		return !fit(op.Terms, g.terms())
	case sema.ForcedReleased:
		return other || op.shownToken() == g.token
	}
	return other
}

// shownTerms returns the options of the lock that a response describes.
func (s *semaphore) shownTerms(op *Op) sema.Terms {
	if g := s.byToken[op.shownToken()]; g != nil {
		return g.terms()
	}
	return op.Info.Sharing().Terms
}

// checkHandleKept reports a lock handle that was lost before its deadline without a release. Only a
// response from the service cancels a handle that early.
func (e *evidence) checkHandleKept(f *finding, s *semaphore, h *Hold) {
	if !h.Lost || h.Deadline == 0 || h.Until >= h.Deadline-h.WindDown {
		return
	}
	for _, op := range s.byToken[h.Token].releases {
		otherClientAtEnd := op.Start == h.Until && op.Client != h.Client
		// The client's own release comes after the end of its handle.
		if op.Start < h.Until || otherClientAtEnd {
			return
		}
	}
	f.add(newViolation(fmt.Sprintf("%s held %q, token %d, valid until at least %s; "+
		"it learned at %s that the lock was gone without a release",
		cmp.Or(h.Client, h.Owner), s.name, h.Token, clock(h.Deadline), clock(h.Until)),
		[]*Op{e.ops[h.Op]}, append([]string{h.String()}, e.log.describe(h.Token)...)...))
}
