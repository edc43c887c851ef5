package contract

import (
	"context"
	"errors"
	"time"

	"github.com/semanode/sema"
)

// cutoffChecks test the maximum hold time, through the optional [sema.Sharer] interface, and revocation.

// revoker is a Service that can revoke locks, such as the Go client.
type revoker interface {
	Revoke(ctx context.Context, name string, token uint64, grace time.Duration) (sema.Info, error)
}

var cutoffChecks = []Check{
	{"renewals end at the maximum hold time, but the lease continues", func(s *fixture) {
		const most = shortTTL
		u := s.userWith(sema.Terms{AtMost: most}, "hung")
		h := u.mustAcquire("a", longTTL)
		if c := h.Cutoff(); c.Reason != sema.MaxHoldTime || c.In > most {
			s.Errorf("the grant has the cutoff %+v; want a maximum of at most %v", c, most)
		}
		s.eventually("a renewal to be rejected", func() error {
			info, err := u.Touch(s.ctx, h.Name)
			if err == nil {
				h.Info = info
				return errors.New("the renewal succeeded")
			}
			return nil
		})
		if lasted := time.Since(h.sent); lasted < most-sema.DriftMargin(most) {
			s.Errorf("the maximum hold time was %v, but a renewal was rejected after %v", most, lasted)
		}
		u.mustBeCutOff("a", h, sema.MaxHoldTime)
	}},
	{"a revocation ends renewals after its grace period, but not the lease", func(s *fixture) {
		h := s.alice.mustAcquire("a", longTTL)
		s.mustRevoke(h, longTTL)
		if h = s.alice.mustRenew("a", h); h.Cutoff().Reason != sema.Revoked {
			s.Errorf("a renewal during the grace period has the cutoff %+v; want a revocation", h.Cutoff())
		}
		s.mustRevoke(h, 0)
		s.mustRevoke(h, longTTL) // cannot postpone the cutoff
		s.alice.mustBeCutOff("a", h, sema.Revoked)
	}},
	{"a revocation does not affect the next holder", func(s *fixture) {
		old := s.alice.mustAcquire("a", longTTL)
		s.mustRevoke(old, 0)
		s.checkUnchanged("a", old)
		s.alice.mustRelease("a")
		h := s.bob.mustAcquire("a", longTTL)
		if _, err := s.revoker().Revoke(s.ctx, old.Name, old.Token, 0); !errors.Is(err, sema.ErrNotHeld) {
			s.Errorf("Revoke of a released lock: error %v; want sema.ErrNotHeld", err)
		}
		if h = s.bob.mustRenew("a", h); h.Cutoff().Reason != 0 {
			s.Errorf("the next holder has the cutoff %+v; want none", h.Cutoff())
		}
	}},
}

func (s *fixture) revoker() revoker {
	s.Helper()
	r, ok := s.open().(revoker)
	if !ok {
		s.Skip("the Service has no Revoke method")
	}
	return r
}

// mustRevoke revokes a lock, and checks that its lease is unchanged.
func (s *fixture) mustRevoke(h hold, grace time.Duration) {
	s.Helper()
	info, err := s.revoker().Revoke(s.ctx, h.Name, h.Token, grace)
	if err != nil {
		s.Fatalf("Revoke of the lock of %s: %v", h.Owner, err)
	}
	s.checkSameLock("the revocation", info, h)
}

// mustBeCutOff checks that a renewal is rejected for the given reason, and that the user keeps the lock
// until it releases it.
func (u *user) mustBeCutOff(name string, h hold, reason sema.CutoffReason) {
	u.s.Helper()
	var cutoff *sema.CutoffError
	if _, err := u.Touch(u.s.ctx, h.Name); !errors.As(err, &cutoff) || cutoff.Reason != reason {
		u.s.Errorf("%s: Touch(%.40q) after the cutoff: error %v; want a sema.CutoffError with the reason %v", u.owner, name, err, reason)
	}
	u.s.bob.mustBeRejected(name, h)
	u.mustRelease(name)
	u.s.checkFree(name)
}
