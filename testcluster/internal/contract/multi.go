package contract

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/semanode/sema"
)

// multiChecks test multi-locks, through the optional [sema.Sharer] interface.

var multiChecks = []Check{
	{"all names have one token, each in its own mode", func(s *fixture) {
		two := sema.Terms{Permits: 2}
		s.userWith(two, "first").mustAcquire("b", longTTL)
		u := s.userAlso("multi", sema.Part{Name: "b", Permits: 2}, sema.Part{Name: "c"})
		h := u.mustAcquire("a", longTTL)
		if p, ok := h.Part(s.fullName("b")); !ok || !slices.Equal(p.Slots, []int{1}) {
			s.Errorf("the grant describes b as %+v; want slot 1", p)
		}
		s.userWith(two, "third").mustFindNoPermits("b")
		s.checkUnchanged("c", h.on(s, "c"))
		h = u.mustRenew("a", h)
		s.checkUnchanged("c", h.on(s, "c"))
		u.mustRelease("c")
		s.checkFree("a")
		s.checkFree("c")
		s.userWith(two, "third").mustAcquire("b", longTTL)
	}},
	{"a rejected request takes no name", func(s *fixture) {
		h := s.alice.mustAcquire("b", longTTL)
		s.userAlso("multi", sema.Part{Name: "b"}, sema.Part{Name: "c"}).mustBeRejected("a", h)
		s.checkFree("a")
		s.checkFree("c")
	}},
	{"a duplicate name is invalid", func(s *fixture) {
		u := s.userAlso("multi", sema.Part{Name: "b"}, sema.Part{Name: "a"})
		if info, err := u.Acquire(s.ctx, s.fullName("a"), u.owner, longTTL); !errors.Is(err, sema.ErrInvalid) {
			u.trackGrant(info)
			s.Errorf("Acquire of a, b and a = %v, error %v; want sema.ErrInvalid", formatInfo(info), err)
		}
		s.checkFree("a")
		s.checkFree("b")
	}},
	{"requests in opposite orders are served in the order of arrival", func(s *fixture) {
		s.alice.mustAcquire("a", longTTL)
		s.bob.mustAcquire("b", longTTL)
		older := s.userAlso("older", sema.Part{Name: "b"}).enqueue("a", 1, nil)
		newer := s.userAlso("newer", sema.Part{Name: "a"}).enqueue("b", 1, nil)
		s.bob.mustRelease("b") // newer reserves b, and must give it up when older needs it
		s.awaitReservation("b", "newer", "a")
		s.bob.mustFindNoPermits("b")
		s.alice.mustRelease("a")
		first := older.mustBeGranted("a")
		s.checkUnchanged("b", first.on(s, "b"))
		older.mustRelease("a")
		s.checkUnchanged("a", newer.mustBeGranted("b").on(s, "a"))
	}},
	{"a canceled waiter frees its reservations", func(s *fixture) {
		s.alice.mustAcquire("b", longTTL)
		u := s.userAlso("multi", sema.Part{Name: "b"})
		ctx, leave := context.WithCancel(s.ctx)
		defer leave()
		w := u.startWait(ctx, "a", nil)
		s.awaitReservation("a", "multi", "b")
		next := s.userWith(sema.Terms{}, "next").enqueue("a", 1, nil)
		leave()
		w.mustFail("a", context.Canceled)
		next.mustBeGranted("a")
		s.awaitQueueLength("b", 0)
	}},
}

// userAlso returns a new user whose acquires also request the given names.
func (s *fixture) userAlso(owner string, also ...sema.Part) *user {
	s.Helper()
	for i := range also {
		also[i].Name = s.fullName(also[i].Name)
	}
	return s.userWith(sema.Terms{Also: sema.NewParts(also...)}, owner)
}

// on returns a multi-lock as it appears under another of its names.
func (h hold) on(s *fixture, name string) hold {
	h.Name = s.fullName(name)
	return h
}

// awaitReservation waits until a name has no holder but is reserved by owner.
func (s *fixture) awaitReservation(name, owner, waitingFor string) {
	s.Helper()
	s.eventually(fmt.Sprintf("%s to reserve %s and wait for %s", owner, name, waitingFor), func() error {
		info, err := s.alice.Get(s.ctx, s.fullName(name))
		if err == nil && (info.Token != 0 || info.Owner != owner || info.WaitingFor() != s.fullName(waitingFor)) {
			err = fmt.Errorf("got %v, waiting for %q", formatInfo(info), info.WaitingFor())
		}
		return err
	})
}
