package contract

import "github.com/semanode/sema"

// releaseChecks test Release.

var releaseChecks = []Check{
	{"it frees the semaphore", func(s *fixture) {
		h := s.alice.mustAcquire("a", longTTL)
		s.alice.mustRelease("a")
		s.checkFree("a")
		b := s.bob.mustAcquire("a", longTTL)
		if b.Token <= h.Token {
			s.Errorf("token %d is not higher than the previous token %d", b.Token, h.Token)
		}
	}},
	{"releasing a free semaphore succeeds", func(s *fixture) {
		s.alice.mustRelease("a")
		s.alice.mustAcquire("a", longTTL)
		s.alice.mustRelease("a")
		s.alice.mustRelease("a")
		s.bob.mustRelease("a")
		s.checkFree("a")
	}},
	{"releasing another client's lock fails and changes nothing", func(s *fixture) {
		h := s.alice.mustAcquire("a", longTTL)
		s.bob.mustFailRelease("a")
		s.checkUnchanged("a", h)
		s.bob.mustBeRejected("a", h)
		s.bob.mustFailRelease("a")
		s.alice.mustRenew("a", h)
		s.alice.mustRelease("a")
		s.checkFree("a")
	}},
	{"a repeated release does not free the next holder's lock", func(s *fixture) {
		s.alice.mustAcquire("a", longTTL)
		s.alice.mustRelease("a")
		b := s.bob.mustAcquire("a", longTTL)
		s.alice.mustFailRelease("a")
		s.checkUnchanged("a", b)
	}},
}

var getChecks = []Check{
	{"it reports the holder to every client", func(s *fixture) {
		h := s.alice.mustAcquire("a", longTTL)
		s.alice.mustGet("a", sema.Acquired, h)
		s.bob.mustGet("a", sema.OwnedBySomeoneElse, h)
		s.sleep(tolerance + pollInterval)
		h = s.alice.mustRenew("a", h)
		s.alice.mustGet("a", sema.Acquired, h)
		s.bob.mustGet("a", sema.OwnedBySomeoneElse, h)
	}},
	{"it returns not found for a free semaphore", func(s *fixture) {
		s.checkFree("never")
		h := s.alice.mustAcquire("a", longTTL)
		s.alice.mustRelease("a")
		s.checkFree("a")
		b := s.bob.mustAcquire("a", longTTL)
		s.alice.mustGet("a", sema.OwnedBySomeoneElse, b)
		if b.Token == h.Token {
			s.Errorf("two locks have token %d", b.Token)
		}
	}},
}
