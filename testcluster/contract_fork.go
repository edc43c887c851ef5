package testcluster

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/semanode/sema"
)

// forkChecks test the optional [sema.Forker] interface.

var forkChecks = []check{
	{"a fork has its own locks", func(s *scene) {
		h := s.alice.takes("a", long)
		f := s.alice.fork("fork")
		f.isRefused("a", h)
		f.cannotTouch("a")
		f.cannotRelease("a")
		f.sees("a", sema.OwnedBySomeoneElse, h)
		s.alice.sees("a", sema.Acquired, h)
		s.alice.touches("a", h)
	}},
	{"other forks cannot use a fork's lock", func(s *scene) {
		one, two := s.alice.fork("one"), s.alice.fork("two")
		h := one.takes("a", long)
		for _, u := range []*user{s.alice, two, one.fork("its own fork")} {
			u.isRefused("a", h)
			u.cannotTouch("a")
			u.cannotRelease("a")
			u.sees("a", sema.OwnedBySomeoneElse, h)
		}
		one.releases("a")
		next := two.takes("a", long)
		if next.Token <= h.Token {
			s.Errorf("token %d is not higher than the previous token %d", next.Token, h.Token)
		}
		one.cannotTouch("a")
		one.cannotRelease("a")
		s.stands("a", next)
	}},
	{"a fork implements the same interfaces as its parent", func(s *scene) {
		f := s.alice.fork("fork")
		if _, ok := f.Service.(sema.Forker); !ok {
			s.Errorf("the fork (%T) does not implement sema.Forker", f.Service)
		}
		_, waiter := s.alice.Service.(sema.Waiter)
		if _, ok := f.Service.(sema.Waiter); ok != waiter {
			s.Errorf("the parent (%T) implements sema.Waiter: %v; the fork (%T): %v", s.alice.Service, waiter, f.Service, ok)
		}
	}},
	{"concurrent Isolate calls on one Service run one at a time", isolateTogether},
}

// fork returns a new user whose Service is a fork of u's.
func (u *user) fork(owner string) *user {
	u.s.Helper()
	f, ok := u.Service.(sema.Forker)
	if !ok {
		u.s.Skip("the Service does not implement sema.Forker")
	}
	return u.s.userOf(f.Fork(), owner)
}

func isolateTogether(s *scene) {
	if _, ok := s.alice.Service.(sema.Forker); !ok {
		s.Skip("the Service does not implement sema.Forker")
	}
	const workers = 5
	var working, worked atomic.Int32
	done := make(chan error, workers)
	for i := range workers {
		s.start(func() {
			_, err := sema.Isolate(s.ctx, s.alice.Service, s.full("a"), fmt.Sprint("worker ", i), func(ctx context.Context, _ sema.Info) (int, error) {
				if n := working.Add(1); n != 1 {
					s.Errorf("%d workers ran concurrently", n)
				}
				s.bob.looksOn("a")
				working.Add(-1)
				worked.Add(1)
				return 0, context.Cause(ctx)
			}, sema.IsolateOptions{Timeout: long, SleepBetweenAttempts: pause})
			done <- err
		})
	}
	for range workers {
		if err := await(s, "a worker to return", done); err != nil {
			s.Errorf("Isolate: %v", err)
		}
	}
	if n := worked.Load(); n != workers {
		s.Errorf("only %d of %d workers ran", n, workers)
	}
	s.free("a")
}

// looksOn checks that Get succeeds for a held lock.
func (u *user) looksOn(name string) {
	if _, err := u.Get(u.s.ctx, u.s.full(name)); err != nil {
		u.s.Errorf("%s: Get(%q) of a held lock: %v", u.owner, name, err)
	}
}
