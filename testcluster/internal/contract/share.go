package contract

import (
	"errors"
	"slices"
	"time"

	"github.com/semanode/sema"
)

// shareChecks test the optional [sema.Sharer] interface.

var shareChecks = []Check{
	{"the smallest permit limit applies", func(s *fixture) {
		two := sema.Terms{Permits: 2}
		three := sema.Terms{Permits: 3}
		first := s.userWith(three, "first")
		h := first.mustAcquire("a", longTTL)
		second := s.userWith(two, "second")
		next := second.mustAcquire("a", longTTL)
		if a, b := h.Slots(), next.Slots(); !slices.Equal(a, []int{0}) || !slices.Equal(b, []int{1}) {
			s.Errorf("the slots are %v and %v; want [0] and [1]", a, b)
		}
		for _, t := range []sema.Terms{three, {Shared: true}, {}} {
			s.userWith(t, "third").mustFindNoPermits("a")
		}
		second.mustRelease("a")
		s.userWith(sema.Terms{Permits: 3, Weight: 3}, "heavy").mustFindNoPermits("a")
		s.userWith(three, "third").mustAcquire("a", longTTL)
		s.userWith(three, "fourth").mustAcquire("a", longTTL)
		first.mustRenew("a", h)
	}},
	{"readers and writers exclude each other", func(s *fixture) {
		var readers []*user
		for range 3 {
			r := s.userWith(sema.Terms{Shared: true}, "reader")
			if h := r.mustAcquire("a", longTTL); len(h.Slots()) != 0 {
				s.Errorf("a reader has slots %v; want none", h.Slots())
			}
			readers = append(readers, r)
		}
		s.bob.mustFindNoPermits("a")
		for _, r := range readers {
			r.mustRelease("a")
		}
		h := s.bob.mustAcquire("a", longTTL)
		readers[0].mustBeRejected("a", h)
	}},
	{"a released lock lasts exactly its minimum hold time", func(s *fixture) {
		const least = shortTTL
		u := s.userWith(sema.Terms{AtLeast: least}, "early")
		h := u.mustAcquire("a", least)
		u.mustRelease("a")
		u.mustFailRenew("a")
		s.bob.mustFindNoPermits("a")
		s.eventually("the minimum hold time to pass", func() error {
			next := s.bob.tryAcquire("a", longTTL)
			if next.Status == sema.ForcedReleased {
				s.Fatalf("the released lock had to be reclaimed after its minimum hold time: %v", formatInfo(next.Info))
			}
			if next.Status != sema.Acquired {
				return errors.New(formatInfo(next.Info))
			}
			return nil
		})
		if lasted := time.Since(h.sent); lasted < least-sema.DriftMargin(least) {
			s.Errorf("the minimum hold time was %v, but another client acquired the lock after %v", least, lasted)
		}
	}},
}

// userWith returns a new user whose acquires all use the given options.
func (s *fixture) userWith(t sema.Terms, owner string) *user {
	s.Helper()
	sharer, ok := s.open().(sema.Sharer)
	if !ok {
		s.Skip("the Service does not implement sema.Sharer")
	}
	return s.userOf(sharer.WithTerms(t), owner)
}

// mustFindNoPermits checks that an acquire is rejected because the current holders leave no permits for
// it.
func (u *user) mustFindNoPermits(name string) {
	u.s.Helper()
	if h := u.tryAcquire(name, longTTL); h.Status != sema.OwnedBySomeoneElse {
		u.s.Fatalf("%s: Acquire(%.40q) with no free permits = %v; want OWNED_BY_SOMEONE_ELSE", u.owner, name, formatInfo(h.Info))
	}
}
