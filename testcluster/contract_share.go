package testcluster

import (
	"errors"
	"slices"
	"time"

	"github.com/semanode/sema"
)

// shareChecks test the optional [sema.Sharer] interface.

var shareChecks = []check{
	{"the smallest permit limit applies", func(s *scene) {
		two, three := sema.Terms{Permits: 2}, sema.Terms{Permits: 3}
		first := s.on(three, "first")
		h := first.takes("a", long)
		second := s.on(two, "second")
		next := second.takes("a", long)
		if a, b := h.Slots(), next.Slots(); !slices.Equal(a, []int{0}) || !slices.Equal(b, []int{1}) {
			s.Errorf("the slots are %v and %v; want [0] and [1]", a, b)
		}
		for _, t := range []sema.Terms{three, {Shared: true}, {}} {
			s.on(t, "third").isRefusedBeside("a")
		}
		second.releases("a")
		s.on(sema.Terms{Permits: 3, Weight: 3}, "heavy").isRefusedBeside("a")
		s.on(three, "third").takes("a", long)
		s.on(three, "fourth").takes("a", long)
		first.touches("a", h)
	}},
	{"readers and writers exclude each other", func(s *scene) {
		var readers []*user
		for range 3 {
			r := s.on(sema.Terms{Shared: true}, "reader")
			if h := r.takes("a", long); len(h.Slots()) != 0 {
				s.Errorf("a reader has slots %v; want none", h.Slots())
			}
			readers = append(readers, r)
		}
		s.bob.isRefusedBeside("a")
		for _, r := range readers {
			r.releases("a")
		}
		h := s.bob.takes("a", long)
		readers[0].isRefused("a", h)
	}},
	{"a released lock lasts exactly its minimum hold time", func(s *scene) {
		const least = short
		u := s.on(sema.Terms{AtLeast: least}, "early")
		h := u.takes("a", least)
		u.releases("a")
		u.cannotTouch("a")
		s.bob.isRefusedBeside("a")
		s.eventually("the minimum hold time to pass", func() error {
			next := s.bob.asks("a", long)
			if next.Status == sema.ForcedReleased {
				s.Fatalf("the released lock had to be reclaimed after its minimum hold time: %v", show(next.Info))
			}
			if next.Status != sema.Acquired {
				return errors.New(show(next.Info))
			}
			return nil
		})
		if lasted := time.Since(h.sent); lasted < least-sema.DriftMargin(least) {
			s.Errorf("the minimum hold time was %v, but another client acquired the lock after %v", least, lasted)
		}
	}},
}

// on returns a new user whose acquires all use the given options.
func (s *scene) on(t sema.Terms, owner string) *user {
	s.Helper()
	sharer, ok := s.open().(sema.Sharer)
	if !ok {
		s.Skip("the Service does not implement sema.Sharer")
	}
	return s.userOf(sharer.WithTerms(t), owner)
}

// isRefusedBeside checks that an acquire is rejected because the current holders leave no permits for
// it.
func (u *user) isRefusedBeside(name string) {
	u.s.Helper()
	if h := u.asks(name, long); h.Status != sema.OwnedBySomeoneElse {
		u.s.Fatalf("%s: Acquire(%.40q) with no free permits = %v; want OWNED_BY_SOMEONE_ELSE", u.owner, name, show(h.Info))
	}
}
