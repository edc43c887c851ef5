package testcluster

import "github.com/semanode/sema"

// releaseChecks test Release.

var releaseChecks = []check{
	{"it frees the semaphore", func(s *scene) {
		h := s.alice.takes("a", long)
		s.alice.releases("a")
		s.free("a")
		b := s.bob.takes("a", long)
		if b.Token <= h.Token {
			s.Errorf("token %d is not higher than the previous token %d", b.Token, h.Token)
		}
	}},
	{"releasing a free semaphore succeeds", func(s *scene) {
		s.alice.releases("a")
		s.alice.takes("a", long)
		s.alice.releases("a")
		s.alice.releases("a")
		s.bob.releases("a")
		s.free("a")
	}},
	{"releasing another client's lock fails and changes nothing", func(s *scene) {
		h := s.alice.takes("a", long)
		s.bob.cannotRelease("a")
		s.stands("a", h)
		s.bob.isRefused("a", h)
		s.bob.cannotRelease("a")
		s.alice.touches("a", h)
		s.alice.releases("a")
		s.free("a")
	}},
	{"a repeated release does not free the next holder's lock", func(s *scene) {
		s.alice.takes("a", long)
		s.alice.releases("a")
		b := s.bob.takes("a", long)
		s.alice.cannotRelease("a")
		s.stands("a", b)
	}},
}

var getChecks = []check{
	{"it reports the holder to every client", func(s *scene) {
		h := s.alice.takes("a", long)
		s.alice.sees("a", sema.Acquired, h)
		s.bob.sees("a", sema.OwnedBySomeoneElse, h)
		s.pass(near + pause)
		h = s.alice.touches("a", h)
		s.alice.sees("a", sema.Acquired, h)
		s.bob.sees("a", sema.OwnedBySomeoneElse, h)
	}},
	{"it returns not found for a free semaphore", func(s *scene) {
		s.free("never")
		h := s.alice.takes("a", long)
		s.alice.releases("a")
		s.free("a")
		b := s.bob.takes("a", long)
		s.alice.sees("a", sema.OwnedBySomeoneElse, b)
		if b.Token == h.Token {
			s.Errorf("two locks have token %d", b.Token)
		}
	}},
}
