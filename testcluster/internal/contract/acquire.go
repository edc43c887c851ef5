package contract

import (
	"fmt"
	"sync"

	"github.com/semanode/sema"
)

// acquireChecks test Acquire.

var acquireChecks = []Check{
	{"a free semaphore is acquired", func(s *fixture) {
		h := s.alice.mustAcquire("a", longTTL)
		s.checkUnchanged("a", h)
	}},
	{"acquiring a held semaphore reports the holder and its times", func(s *fixture) {
		h := s.alice.mustAcquire("a", longTTL)
		s.sleep(tolerance + pollInterval)
		s.bob.mustBeRejected("a", h)
		s.bob.mustBeRejected("a", h)
		s.checkUnchanged("a", h)
		s.alice.mustGet("a", sema.Acquired, h)
	}},
	{"locks are not reentrant", func(s *fixture) {
		h := s.alice.mustAcquire("a", longTTL)
		twin := s.user(s.alice.owner)
		twin.mustBeRejected("a", h)
		s.alice.mustBeRejected("a", h)
		twin.mustFailRenew("a")
		twin.mustFailRelease("a")
		h = s.alice.mustRenew("a", h)
		s.checkUnchanged("a", h)
	}},
	{"semaphores are independent", func(s *fixture) {
		s.alice.mustAcquire("a", longTTL)
		b := s.bob.mustAcquire("b", longTTL)
		s.bob.mustAcquire("A", longTTL)
		s.alice.mustRelease("a")
		s.checkUnchanged("b", b)
	}},
	{"one client can hold many locks", func(s *fixture) {
		var holds []hold
		for i := range 5 {
			holds = append(holds, s.alice.mustAcquire(fmt.Sprint(i), longTTL))
		}
		s.alice.mustRelease("0")
		for i, h := range holds[1:] {
			s.alice.mustRenew(fmt.Sprint(i+1), h)
		}
	}},
	{"tokens increase across names and grants", func(s *fixture) {
		last := uint64(0)
		for i := range 4 {
			for j, u := range []*user{s.alice, s.bob} {
				own := fmt.Sprintf("%d of %s", i, u.owner)
				for _, name := range []string{own, "shared", fmt.Sprint("a", 3-i, j)} {
					h := u.mustAcquire(name, longTTL)
					if h.Token <= last {
						s.Errorf("%s acquired %q with token %d, which is not higher than the previous token %d", u.owner, name, h.Token, last)
					}
					last = h.Token
				}
				u.mustRelease("shared")
				u.mustRelease(own)
			}
		}
	}},
	{"exactly one concurrent acquire wins, and the others see the winner", concurrentAcquires},
}

func concurrentAcquires(s *fixture) {
	all := s.users(6)
	last := uint64(0)
	for round := range 4 {
		results := acquireConcurrently(s, all, "a")
		won := -1
		for i, h := range results {
			switch {
			case h.Status == sema.Acquired && won >= 0:
				s.Fatalf("round %d: both %s and %s acquired it", round, all[won].owner, all[i].owner)
			case h.Status == sema.Acquired:
				won = i
			}
		}
		if won < 0 {
			s.Fatalf("round %d: no client acquired it: %v", round, formatInfo(results[0].Info))
		}
		winner := results[won]
		for i, h := range results {
			if i == won {
				continue
			}
			if h.Status != sema.OwnedBySomeoneElse {
				s.Errorf("%s lost the race, but its acquire returned %v", all[i].owner, formatInfo(h.Info))
			}
			s.checkSameLock("the refusal", h.Info, winner)
		}
		if winner.Token <= last {
			s.Errorf("round %d: token %d is not higher than the previous token %d", round, winner.Token, last)
		}
		last = winner.Token
		all[won].mustRelease("a")
	}
}

// acquireConcurrently makes all users acquire the same semaphore concurrently, and returns their results.
func acquireConcurrently(s *fixture, all []*user, name string) []hold {
	s.Helper()
	results := make([]hold, len(all))
	errs := make([]error, len(all))
	var wg sync.WaitGroup
	for i, u := range all {
		wg.Go(func() {
			results[i].Info, errs[i] = u.Acquire(s.ctx, s.fullName(name), u.owner, longTTL)
			u.trackGrant(results[i].Info)
		})
	}
	wg.Wait()
	for i, err := range errs {
		if err != nil {
			s.Fatalf("%s: concurrent Acquire(%q): %v", all[i].owner, name, err)
		}
	}
	return results
}
