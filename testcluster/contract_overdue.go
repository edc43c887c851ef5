package testcluster

import (
	"errors"
	"fmt"

	"github.com/semanode/sema"
)

// overdueChecks test locks that have expired but have not been reclaimed.

var overdueChecks = []check{
	{"an acquire reclaims it and must retry", func(s *scene) {
		h := s.alice.takes("a", sema.MinTimeout)
		s.bob.forces("a", h)
		s.free("a")
		s.bob.cannotTouch("a")
		b := s.bob.takes("a", long)
		if b.Token <= h.Token {
			s.Errorf("token %d is not higher than the previous token %d", b.Token, h.Token)
		}
		s.alice.isRefused("a", b)
	}},
	{"any client can acquire it after it is reclaimed", func(s *scene) {
		h := s.alice.takes("a", sema.MinTimeout)
		s.bob.forces("a", h)
		s.user("carol").takes("a", long)
	}},
	{"its own holder can reclaim it", func(s *scene) {
		h := s.alice.takes("a", sema.MinTimeout)
		s.alice.forces("a", h)
		s.alice.cannotTouch("a")
		s.free("a")
		s.alice.takes("a", long)
	}},
	{"its holder loses it when it is reclaimed", func(s *scene) {
		h := s.alice.takes("a", sema.MinTimeout)
		s.bob.forces("a", h)
		s.alice.cannotTouch("a")
		s.alice.releases("a") // already free
		b := s.bob.takes("a", long)
		s.alice.cannotTouch("a")
		s.alice.cannotRelease("a")
		s.stands("a", b)
	}},
	{"its old holder cannot release the new lock", func(s *scene) {
		h := s.alice.takes("a", sema.MinTimeout)
		s.bob.forces("a", h)
		b := s.bob.takes("a", long)
		s.alice.cannotRelease("a") // her first call since the lock was lost
		s.stands("a", b)
		s.bob.touches("a", b)
	}},
	{"it stays valid until an acquire reclaims it", func(s *scene) {
		h := s.alice.takes("a", sema.MinTimeout)
		s.pass(h.Timeout + near + pause)
		s.stands("a", h)
		h = s.alice.touches("a", h)
		s.bob.isRefused("a", h)
	}},
	{"its holder can still release it", func(s *scene) {
		h := s.alice.takes("a", sema.MinTimeout)
		s.pass(h.Timeout + pause)
		s.alice.releases("a")
		s.free("a")
		s.bob.takes("a", long)
	}},
	{"concurrent acquires reclaim it only once", endedOnce},
	{"an acquire that races with a release gets a consistent status", releasedMeanwhile},
}

func endedOnce(s *scene) {
	all := s.users(6)
	h := s.alice.takes("a", sema.MinTimeout)
	s.pass(h.Timeout + near)
	forced, acquired, meanwhile := 0, 0, 0
	for i, a := range everyone(s, all, "a") {
		switch a.Status {
		case sema.ForcedReleased:
			forced++
			s.same("the forced release", a.Info, h)
		case sema.Acquired:
			acquired++
		case sema.ReleasedInTheMeanTime:
			meanwhile++
		case sema.OwnedBySomeoneElse:
		default:
			s.Errorf("%s: unexpected result %v", all[i].owner, show(a.Info))
		}
	}
	if forced != 1 || acquired > 1 {
		s.Errorf("%d acquires reclaimed the lock and %d acquired it; want 1 and at most 1", forced, acquired)
	}
	s.Logf("%d acquires returned RELEASED_IN_THE_MEAN_TIME", meanwhile)
}

// releasedMeanwhile tries to provoke the race that causes [sema.ReleasedInTheMeanTime]. Either side may
// win, but the responses must be consistent.
func releasedMeanwhile(s *scene) {
	tally := map[sema.Status]int{}
	for i := range 5 {
		name := fmt.Sprint(i)
		h := s.alice.takes(name, sema.MinTimeout)
		s.pass(h.Timeout + near)
		released := make(chan error, 1)
		s.start(func() { released <- s.alice.Release(s.ctx, s.full(name)) })
		b := s.bob.asks(name, long)
		err := await(s, "the release to return", released)
		tally[b.Status]++
		switch b.Status {
		case sema.Acquired:
			if err != nil && !errors.Is(err, sema.ErrNotHeld) {
				s.Errorf("alice's release of her expired lock, which bob now holds: %v", err)
			}
			s.stands(name, b)
		case sema.ForcedReleased, sema.ReleasedInTheMeanTime:
			if err != nil {
				s.Errorf("alice's release of her expired lock, while bob's acquire returned %v: %v", b.Status, err)
			}
			if b.Status == sema.ForcedReleased {
				s.same("the forced release", b.Info, h)
			}
			s.free(name)
		default:
			s.Errorf("bob's acquire of an expired lock during its release: unexpected result %v", show(b.Info))
		}
	}
	s.Logf("statuses of bob's acquires: %v", tally)
}
