package testcluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/semanode/sema"
)

// contextChecks test calls whose context is canceled or expires.

var contextChecks = []check{
	{"an acquire with a done context acquires nothing", func(s *scene) {
		for name, ctx := range s.ended() {
			info, err := s.alice.Acquire(ctx, s.full(name), s.alice.owner, long)
			s.alice.noteTaken(info)
			s.wasEnded("acquire", ctx, err)
			s.pass(near)
			s.free(name)
			s.bob.takes(name, long)
		}
	}},
	{"a touch with a done context renews nothing", func(s *scene) {
		h := s.alice.takes("a", long)
		s.pass(near + pause)
		for _, ctx := range s.ended() {
			_, err := s.alice.Touch(ctx, s.full("a"))
			s.wasEnded("touch", ctx, err)
		}
		s.pass(near)
		s.stands("a", h)
		s.alice.touches("a", h)
	}},
	{"a release with a done context releases nothing", func(s *scene) {
		h := s.alice.takes("a", long)
		for _, ctx := range s.ended() {
			s.wasEnded("release", ctx, s.alice.Release(ctx, s.full("a")))
		}
		s.pass(near)
		s.stands("a", h)
		s.alice.touches("a", h)
		s.alice.releases("a")
		s.free("a")
	}},
	{"a get with a done context fails", func(s *scene) {
		s.alice.takes("a", long)
		for _, ctx := range s.ended() {
			_, err := s.bob.Get(ctx, s.full("a"))
			s.wasEnded("get", ctx, err)
		}
	}},
	{"a wait with a done context leaves no waiter", func(s *scene) {
		h := s.alice.takes("a", long)
		for _, ctx := range s.ended() {
			w := s.bob.waitsWith(ctx, "a", long, nil)
			await(s, "bob's wait to return", w.done)
			s.wasEnded("wait", ctx, w.err)
		}
		s.pass(near)
		s.inLine("a", 0)
		s.stands("a", h)
		s.alice.releases("a")
		s.free("a")
	}},
	{"a release cleans up after a canceled acquire", func(s *scene) { endedDuring(s, false) }},
	{"a repeated acquire resumes a canceled one", func(s *scene) { endedDuring(s, true) }},
}

// ended returns a canceled context and one whose deadline has passed.
func (s *scene) ended() map[string]context.Context {
	cancelled, cancel := context.WithCancel(s.ctx)
	cancel()
	late, cancel := context.WithDeadline(s.ctx, time.Now().Add(-time.Second))
	cancel()
	return map[string]context.Context{"cancelled": cancelled, "late": late}
}

// wasEnded checks the error of a call whose context was already done.
func (s *scene) wasEnded(verb string, ctx context.Context, err error) {
	s.Helper()
	switch {
	case !errors.Is(err, ctx.Err()):
		s.Errorf("%s with a done context: error %v; want %v", verb, err, ctx.Err())
	case errors.Is(err, sema.ErrOutcomeUnknown):
		s.Errorf("%s with a done context: error %v; want a known outcome, since nothing was sent", verb, err)
	}
}

// endedDuring cancels acquires at many points during the call. If that leaves the outcome unknown,
// either a repeated acquire or a release must resolve it.
func endedDuring(s *scene, again bool) {
	const moments = 20
	began := time.Now()
	s.alice.takes("a", long)
	once := time.Since(began)
	var known, names []string
	unknown := 0
	for i := range moments + 1 {
		name := fmt.Sprint("during ", i)
		names = append(names, name)
		ctx, cancel := context.WithTimeout(s.ctx, once*time.Duration(i)*2/moments)
		info, err := s.alice.Acquire(ctx, s.full(name), s.alice.owner, long)
		s.alice.noteTaken(info)
		switch {
		case err == nil && info.Status == sema.Acquired:
		case err == nil || ctx.Err() == nil || !errors.Is(err, ctx.Err()):
			s.Errorf("acquire canceled in flight = %v, error %v; want ACQUIRED or an error that matches %v", show(info), err, ctx.Err())
		case errors.Is(err, sema.ErrOutcomeUnknown):
			unknown++
		default:
			known = append(known, name)
		}
		cancel()
		switch {
		case slices.Contains(known, name):
			continue
		case again && err != nil:
			s.alice.takes(name, long) // resumes the same attempt
		}
		s.alice.releases(name)
	}
	s.pass(near)
	for _, name := range names {
		s.free(name)
	}
	for _, name := range known {
		s.bob.takes(name, long)
	}
	s.Logf("of %d acquires canceled up to %v after they began, %d failed and %d had an unknown outcome",
		len(names), 2*once, len(known), unknown)
}
