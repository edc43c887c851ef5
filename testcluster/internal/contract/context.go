package contract

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/semanode/sema"
)

// contextChecks test calls whose context is canceled or expires.

var contextChecks = []Check{
	{"an acquire with a done context acquires nothing", func(s *fixture) {
		for name, ctx := range s.doneContexts() {
			info, err := s.alice.Acquire(ctx, s.fullName(name), s.alice.owner, longTTL)
			s.alice.trackGrant(info)
			s.checkDoneError("acquire", ctx, err)
			s.sleep(tolerance)
			s.checkFree(name)
			s.bob.mustAcquire(name, longTTL)
		}
	}},
	{"a touch with a done context renews nothing", func(s *fixture) {
		h := s.alice.mustAcquire("a", longTTL)
		s.sleep(tolerance + pollInterval)
		for _, ctx := range s.doneContexts() {
			_, err := s.alice.Touch(ctx, s.fullName("a"))
			s.checkDoneError("touch", ctx, err)
		}
		s.sleep(tolerance)
		s.checkUnchanged("a", h)
		s.alice.mustRenew("a", h)
	}},
	{"a release with a done context releases nothing", func(s *fixture) {
		h := s.alice.mustAcquire("a", longTTL)
		for _, ctx := range s.doneContexts() {
			s.checkDoneError("release", ctx, s.alice.Release(ctx, s.fullName("a")))
		}
		s.sleep(tolerance)
		s.checkUnchanged("a", h)
		s.alice.mustRenew("a", h)
		s.alice.mustRelease("a")
		s.checkFree("a")
	}},
	{"a get with a done context fails", func(s *fixture) {
		s.alice.mustAcquire("a", longTTL)
		for _, ctx := range s.doneContexts() {
			_, err := s.bob.Get(ctx, s.fullName("a"))
			s.checkDoneError("get", ctx, err)
		}
	}},
	{"a wait with a done context leaves no waiter", func(s *fixture) {
		h := s.alice.mustAcquire("a", longTTL)
		for _, ctx := range s.doneContexts() {
			w := s.bob.startWait(ctx, "a", nil)
			await(s, "bob's wait to return", w.done)
			s.checkDoneError("wait", ctx, w.err)
		}
		s.sleep(tolerance)
		s.awaitQueueLength("a", 0)
		s.checkUnchanged("a", h)
		s.alice.mustRelease("a")
		s.checkFree("a")
	}},
	{"a release cleans up after a canceled acquire", func(s *fixture) { cancelInFlight(s, false) }},
	{"a repeated acquire resumes a canceled one", func(s *fixture) { cancelInFlight(s, true) }},
}

// doneContexts returns a canceled context and one whose deadline has passed.
func (s *fixture) doneContexts() map[string]context.Context {
	cancelled, cancel := context.WithCancel(s.ctx)
	cancel()
	late, cancel := context.WithDeadline(s.ctx, time.Now().Add(-time.Second))
	cancel()
	return map[string]context.Context{"cancelled": cancelled, "late": late}
}

// checkDoneError checks the error of a call whose context was already done.
func (s *fixture) checkDoneError(verb string, ctx context.Context, err error) {
	s.Helper()
	switch {
	case !errors.Is(err, ctx.Err()):
		s.Errorf("%s with a done context: error %v; want %v", verb, err, ctx.Err())
	case errors.Is(err, sema.ErrOutcomeUnknown):
		s.Errorf("%s with a done context: error %v; want a known outcome, since nothing was sent", verb, err)
	}
}

// cancelInFlight cancels acquires at many points during the call. If that leaves the outcome unknown,
// either a repeated acquire or a release must resolve it.
func cancelInFlight(s *fixture, retry bool) {
	const moments = 20
	began := time.Now()
	s.alice.mustAcquire("a", longTTL)
	once := time.Since(began)
	var known, names []string
	unknown := 0
	for i := range moments + 1 {
		name := fmt.Sprint("during ", i)
		names = append(names, name)
		ctx, cancel := context.WithTimeout(s.ctx, once*time.Duration(i)*2/moments)
		sent := time.Now()
		info, err := s.alice.Acquire(ctx, s.fullName(name), s.alice.owner, longTTL)
		s.alice.trackGrant(info)
		switch {
		case err == nil && info.Status == sema.Acquired:
		case err == nil || ctx.Err() == nil || !errors.Is(err, ctx.Err()):
			s.Errorf("acquire canceled in flight = %v, error %v; want ACQUIRED or an error that matches %v", formatInfo(info), err, ctx.Err())
		case errors.Is(err, sema.ErrOutcomeUnknown):
			unknown++
		default:
			known = append(known, name)
		}
		cancel()
		switch {
		case slices.Contains(known, name):
			continue
		case retry && err != nil:
			s.alice.mustResume(name, longTTL, sent)
		}
		s.alice.mustRelease(name)
	}
	s.sleep(tolerance)
	for _, name := range names {
		s.checkFree(name)
	}
	for _, name := range known {
		s.bob.mustAcquire(name, longTTL)
	}
	s.Logf("of %d acquires canceled up to %v after they began, %d failed and %d had an unknown outcome",
		len(names), 2*once, len(known), unknown)
}
