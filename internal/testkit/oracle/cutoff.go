package oracle

import (
	"fmt"
	"slices"
	"time"

	"github.com/semanode/sema"
)

// cutoffsHold implements [Cutoffs].
func cutoffsHold(e *evidence) (f finding) {
	for _, s := range e.semaphores {
		calls := map[uint64][]*Op{} // the renewals and revocations, by token
		for _, op := range s.ops {
			if op.Kind == Touch || op.Kind == Revoke {
				calls[op.Token] = append(calls[op.Token], op)
			}
		}
		for _, g := range s.tokens {
			if g.by != nil && g.by.original().Name == s.name { // check a multi-lock once
				g.checkRenewals(&f, calls[g.token])
			}
		}
		for _, h := range s.holds {
			if g := s.byToken[h.Token]; g.by != nil && g.by.original().Name == s.name {
				g.checkSignal(&f, h, calls[h.Token])
			}
		}
	}
	return f.summarized()
}

// checkRenewals compares each renewal of a lock with the calls that had returned before it began.
func (g *grant) checkRenewals(f *finding, calls []*Op) {
	limiting := slices.DeleteFunc(slices.Clone(calls), func(op *Op) bool {
		return op.Class != CutOff && (op.Kind != Revoke || op.Outcome != OK)
	})
	for _, op := range calls {
		if op.Kind != Touch {
			continue
		}
		if reason := op.original().Info.Cutoff().Reason; op.Outcome == OK {
			for _, earlier := range limiting {
				switch {
				case !precedes(earlier, op):
				case earlier.Class == CutOff || earlier.Grace == 0:
					f.add(newViolation(fmt.Sprintf("token %d was renewed after its renewals had ended", g.token), []*Op{g.by, earlier, op}))
				case reason != sema.Revoked && op.Protocol != OverRedis: // its replies cannot report one
					f.add(newViolation(fmt.Sprintf("a renewal of token %d did not report its revocation", g.token),
						[]*Op{g.by, earlier, op}))
				}
			}
		}
		if op.Class == CutOff && !g.mayBeAtMaximum(op.End) && !g.mayBeRevoked(calls, op.End, true) {
			f.add(newViolation(fmt.Sprintf("a renewal of token %d was rejected before its cutoff", g.token), []*Op{g.by, op}))
		}
	}
}

// checkSignal checks that the work under a lock handle was stopped by the maximum hold time, and never
// without a reason.
func (g *grant) checkSignal(f *finding, h *Hold, calls []*Op) {
	var wrong string
	switch most := g.terms().AtMost; {
	case most > 0 && h.workedUntil() > h.From+most:
		wrong = fmt.Sprintf("was not signaled by its maximum hold time of %v", most)
	case h.Stopped == sema.MaxHoldTime && !g.mayBeAtMaximum(h.StoppedAt):
		wrong = "was stopped before its maximum hold time"
	case h.Stopped == sema.Revoked && !g.mayBeRevoked(calls, h.StoppedAt, false):
		wrong = "was stopped without a revocation"
	default:
		return
	}
	f.add(newViolation(fmt.Sprintf("%s held %q, token %d, and %s", h.Client, h.Name, h.Token, wrong), []*Op{g.by}, h.String()))
}

// mayBeAtMaximum reports whether the lock can have reached its maximum hold time at the given time.
func (g *grant) mayBeAtMaximum(at time.Duration) bool {
	most := g.terms().AtMost
	return most > 0 && at >= g.by.Start+most-sema.DriftMargin(most)
}

// mayBeRevoked reports whether one of the calls can have revoked the lock at the given time and, if
// afterGrace is set, whether its grace period can also have passed.
func (g *grant) mayBeRevoked(calls []*Op, at time.Duration, afterGrace bool) bool {
	return slices.ContainsFunc(calls, func(op *Op) bool {
		return op.Kind == Revoke && op.mayAffect(g) && op.Start <= at &&
			(!afterGrace || op.Start+op.Grace-sema.DriftMargin(op.Grace) <= at)
	})
}
