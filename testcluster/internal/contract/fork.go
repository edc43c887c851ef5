package contract

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/semanode/sema"
)

// forkChecks test the optional [sema.Forker] interface.

var forkChecks = []Check{
	{"a fork has its own locks", func(s *fixture) {
		h := s.alice.mustAcquire("a", longTTL)
		f := s.alice.fork("fork")
		f.mustBeRejected("a", h)
		f.mustFailRenew("a")
		f.mustFailRelease("a")
		f.mustGet("a", sema.OwnedBySomeoneElse, h)
		s.alice.mustGet("a", sema.Acquired, h)
		s.alice.mustRenew("a", h)
	}},
	{"other forks cannot use a fork's lock", func(s *fixture) {
		one := s.alice.fork("one")
		two := s.alice.fork("two")
		h := one.mustAcquire("a", longTTL)
		for _, u := range []*user{s.alice, two, one.fork("its own fork")} {
			u.mustBeRejected("a", h)
			u.mustFailRenew("a")
			u.mustFailRelease("a")
			u.mustGet("a", sema.OwnedBySomeoneElse, h)
		}
		one.mustRelease("a")
		next := two.mustAcquire("a", longTTL)
		if next.Token <= h.Token {
			s.Errorf("token %d is not higher than the previous token %d", next.Token, h.Token)
		}
		one.mustFailRenew("a")
		one.mustFailRelease("a")
		s.checkUnchanged("a", next)
	}},
	{"a fork implements the same interfaces as its parent", func(s *fixture) {
		f := s.alice.fork("fork")
		if _, ok := f.Service.(sema.Forker); !ok {
			s.Errorf("the fork (%T) does not implement sema.Forker", f.Service)
		}
		_, waiter := s.alice.Service.(sema.Waiter)
		if _, ok := f.Service.(sema.Waiter); ok != waiter {
			s.Errorf("the parent (%T) implements sema.Waiter: %v; the fork (%T): %v", s.alice.Service, waiter, f.Service, ok)
		}
	}},
	{"concurrent Isolate calls on one Service run one at a time", concurrentIsolates},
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

func concurrentIsolates(s *fixture) {
	if _, ok := s.alice.Service.(sema.Forker); !ok {
		s.Skip("the Service does not implement sema.Forker")
	}
	const workers = 5
	var working, worked atomic.Int32
	done := make(chan error, workers)
	for i := range workers {
		s.start(func() {
			owner := fmt.Sprint("worker ", i)
			_, err := sema.Isolate(s.ctx, s.alice.Service, s.fullName("a"), owner, func(ctx context.Context, _ sema.Info) (int, error) {
				if n := working.Add(1); n != 1 {
					s.Errorf("%d workers ran concurrently", n)
				}
				if _, err := s.bob.Get(s.ctx, s.fullName("a")); err != nil {
					s.Errorf(`bob: Get("a") of a held lock: %v`, err)
				}
				working.Add(-1)
				worked.Add(1)
				return 0, context.Cause(ctx)
			}, sema.IsolateOptions{Timeout: longTTL, SleepBetweenAttempts: pollInterval})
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
	s.checkFree("a")
}
