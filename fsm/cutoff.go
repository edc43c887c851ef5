package fsm

import (
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/failpoint"
)

// A hold's cutoff is the time from which its renewals are rejected. A maximum hold time sets it at the
// grant, and a revocation can only move it earlier. Neither changes the deadline, because the holder
// relies on the whole TTL of its last successful renewal.

// holdState packs a hold's cutoff and flags into one word. Any more would move every semaphore into a
// larger allocation class.
type holdState uint64

const (
	// claimedFlag is set once the hold is renewed or its attempt is retried. The holder may then know of
	// the grant, so a Cancel no longer undoes it.
	claimedFlag holdState = 1 << iota
	revokedFlag
	multiFlag // the hold is part of a [multiLock]
	swapFlag  // a [Swap] created the hold

	flagBits = iota
	// maxCutoff is 36 years of cluster time. Later cutoffs are reduced to it.
	maxCutoff Time = 1<<(64-flagBits) - 1
)

func (s holdState) has(flag holdState) bool { return s&flag != 0 }

// cutoff returns the time from which renewals are rejected. It is meaningful only if reason is not 0.
func (s holdState) cutoff() Time { return Time(s >> flagBits) }

func (s *holdState) setCutoff(t Time) {
	*s = *s&(1<<flagBits-1) | holdState(min(t, maxCutoff))<<flagBits
}

// reason returns why the hold has a cutoff, or 0 if it has none.
func (s holdState) reason() sema.CutoffReason {
	switch {
	case s.has(revokedFlag):
		return sema.Revoked
	case s.cutoff() != 0:
		return sema.MaxHoldTime
	}
	return 0
}

// isCutOff reports whether renewals are rejected at the given time.
func (s holdState) isCutOff(now Time) bool { return s.reason() != 0 && s.cutoff() <= now }

// describeCutoff adds the cutoff of h, if it has one, to info.
func describeCutoff(info *sema.Info, h *hold, clock Time, wallOffset int64) {
	if reason := h.state.reason(); reason != 0 {
		at := h.state.cutoff()
		info.SetCutoff(sema.Cutoff{Reason: reason, At: timeOf(int64(at) + wallOffset), In: time.Duration(max(0, at-clock))})
	}
}

// stoppedBy returns [Result.Stopped] for a hold that ends now. A hold that expired or was released before
// it reached its maximum was not stopped by it, however late it is removed.
func (st *state) stoppedBy(h *hold, finished bool) sema.CutoffReason {
	reachedMaximum := !finished && h.state.isCutOff(min(st.clock, h.deadline))
	if h.state.has(revokedFlag) || reachedMaximum {
		return h.state.reason()
	}
	return 0
}

// revoke moves the cutoff of a hold to the end of the grace period, unless it is already earlier.
func (st *state) revoke(c *Command) Result {
	if err := sema.ValidateGrace(c.Timeout); err != nil {
		return Result{Err: err}
	}
	s, ok := st.semaphores.get(c.Name)
	if !ok {
		return Result{Err: sema.ErrNotFound}
	}
	h := s.find(c.Token)
	if h == nil {
		return Result{Err: sema.ErrNotHeld}
	}
	if h.withoutTTL() {
		return Result{Err: &sema.InvalidError{Field: "name", Value: c.Name,
			Limit: "a lock with a TTL: this one never expires, so only a forced release ends it"}}
	}
	if !s.isFinished(h) { // a finished hold cannot be renewed anyway
		cutoff := st.clock.Add(c.Timeout)
		if h.state.reason() != 0 {
			cutoff = min(cutoff, h.state.cutoff())
		}
		for part := range st.partsOf(s, h) {
			st.recordChange(part)
		}
		h = st.change(s, h, func(h *hold) {
			h.state |= revokedFlag
			h.state.setCutoff(cutoff)
			if failpoint.On(failpoint.RevokeShortens) {
				h.deadline = min(h.deadline, cutoff)
			}
		})
	}
	return Result{Info: st.info(sema.OwnedBySomeoneElse, s, h), Deadline: h.deadline}
}
