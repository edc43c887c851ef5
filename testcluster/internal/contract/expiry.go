package contract

import (
	"errors"
	"fmt"
	"time"

	"github.com/semanode/sema"
)

// overdueChecks test locks that have expired but have not been reclaimed.

var overdueChecks = []Check{
	{"an acquire reclaims it and must retry", func(s *fixture) {
		h := s.alice.mustAcquire("a", sema.MinTimeout)
		s.bob.mustReclaim("a", h)
		s.checkFree("a")
		s.bob.mustFailRenew("a")
		b := s.bob.mustAcquire("a", longTTL)
		if b.Token <= h.Token {
			s.Errorf("token %d is not higher than the previous token %d", b.Token, h.Token)
		}
		s.alice.mustBeRejected("a", b)
	}},
	{"any client can acquire it after it is reclaimed", func(s *fixture) {
		h := s.alice.mustAcquire("a", sema.MinTimeout)
		s.bob.mustReclaim("a", h)
		s.user("carol").mustAcquire("a", longTTL)
	}},
	{"its own holder can reclaim it", func(s *fixture) {
		h := s.alice.mustAcquire("a", sema.MinTimeout)
		s.alice.mustReclaim("a", h)
		s.alice.mustFailRenew("a")
		s.checkFree("a")
		s.alice.mustAcquire("a", longTTL)
	}},
	{"its holder loses it when it is reclaimed", func(s *fixture) {
		h := s.alice.mustAcquire("a", sema.MinTimeout)
		s.bob.mustReclaim("a", h)
		s.alice.mustFailRenew("a")
		s.alice.mustRelease("a") // already free
		b := s.bob.mustAcquire("a", longTTL)
		s.alice.mustFailRenew("a")
		s.alice.mustFailRelease("a")
		s.checkUnchanged("a", b)
	}},
	{"its old holder cannot release the new lock", func(s *fixture) {
		h := s.alice.mustAcquire("a", sema.MinTimeout)
		s.bob.mustReclaim("a", h)
		b := s.bob.mustAcquire("a", longTTL)
		s.alice.mustFailRelease("a") // her first call since the lock was lost
		s.checkUnchanged("a", b)
		s.bob.mustRenew("a", b)
	}},
	{"it stays valid until an acquire reclaims it", func(s *fixture) {
		s.repeatIfLate(sema.MinTimeout, func(name string, ttl time.Duration) bool {
			h := s.alice.mustAcquire(name, ttl)
			s.sleep(h.Timeout + tolerance + pollInterval)
			s.checkUnchanged(name, h)
			h = s.alice.mustRenew(name, h)
			return s.bob.rejectedInTime(name, h)
		})
	}},
	{"its holder can still release it", func(s *fixture) {
		h := s.alice.mustAcquire("a", sema.MinTimeout)
		s.sleep(h.Timeout + pollInterval)
		s.alice.mustRelease("a")
		s.checkFree("a")
		s.bob.mustAcquire("a", longTTL)
	}},
	{"concurrent acquires reclaim it only once", reclaimedOnce},
	{"an acquire that races with a release gets a consistent status", acquireRacesRelease},
}

func reclaimedOnce(s *fixture) {
	all := s.users(6)
	h := s.alice.mustAcquire("a", sema.MinTimeout)
	s.sleep(h.Timeout + tolerance)
	forced := 0
	acquired := 0
	meanwhile := 0
	for i, a := range acquireConcurrently(s, all, "a") {
		switch a.Status {
		case sema.ForcedReleased:
			forced++
			s.checkSameLock("the forced release", a.Info, h)
		case sema.Acquired:
			acquired++
		case sema.ReleasedInTheMeanTime:
			meanwhile++
		case sema.OwnedBySomeoneElse:
		default:
			s.Errorf("%s: unexpected result %v", all[i].owner, formatInfo(a.Info))
		}
	}
	if forced != 1 || acquired > 1 {
		s.Errorf("%d acquires reclaimed the lock and %d acquired it; want 1 and at most 1", forced, acquired)
	}
	s.Logf("%d acquires returned RELEASED_IN_THE_MEAN_TIME", meanwhile)
}

// acquireRacesRelease tries to provoke the race that causes [sema.ReleasedInTheMeanTime]. Either side may
// win, but the responses must be consistent.
func acquireRacesRelease(s *fixture) {
	tally := map[sema.Status]int{}
	for i := range 5 {
		name := fmt.Sprint(i)
		h := s.alice.mustAcquire(name, sema.MinTimeout)
		s.sleep(h.Timeout + tolerance)
		released := make(chan error, 1)
		s.start(func() { released <- s.alice.Release(s.ctx, s.fullName(name)) })
		b := s.bob.tryAcquire(name, longTTL)
		err := await(s, "the release to return", released)
		tally[b.Status]++
		switch b.Status {
		case sema.Acquired:
			if err != nil && !errors.Is(err, sema.ErrNotHeld) {
				s.Errorf("alice's release of her expired lock, which bob now holds: %v", err)
			}
			s.checkUnchanged(name, b)
		case sema.ForcedReleased, sema.ReleasedInTheMeanTime:
			if err != nil {
				s.Errorf("alice's release of her expired lock, while bob's acquire returned %v: %v", b.Status, err)
			}
			if b.Status == sema.ForcedReleased {
				s.checkSameLock("the forced release", b.Info, h)
			}
			s.checkFree(name)
		default:
			s.Errorf("bob's acquire of an expired lock during its release: unexpected result %v", formatInfo(b.Info))
		}
	}
	s.Logf("statuses of bob's acquires: %v", tally)
}
