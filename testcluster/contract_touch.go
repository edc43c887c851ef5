package testcluster

import (
	"sync"
	"time"

	"github.com/semanode/sema"
)

// touchChecks test renewals.

var touchChecks = []check{
	{"it resets the deadline to a full TTL from now", func(s *scene) {
		h := s.alice.takes("a", short)
		s.pass(short / 2)
		touched := s.alice.touches("a", h)
		if moved := touched.ExpiresAt.Sub(h.ExpiresAt); moved < short/2-near || touched.UpdatedAt.Sub(h.UpdatedAt) < short/2-near {
			s.Errorf("a renewal after %v moved the deadline by %v\nfrom %v\nto   %v", short/2, moved, show(h.Info), show(touched.Info))
		}
		s.stands("a", touched)
		s.bob.forces("a", touched)
	}},
	{"repeated renewals keep the lock for many TTLs", func(s *scene) {
		h := s.alice.takes("a", short)
		for range 4 {
			s.pass(short / 2)
			h = s.alice.touches("a", h)
			s.bob.isRefused("a", h)
		}
		s.bob.forces("a", h)
	}},
	{"it never shortens the deadline", func(s *scene) {
		h := s.alice.takes("a", long)
		latest := h
		for range 20 {
			latest = s.alice.touches("a", latest)
		}
		s.stands("a", latest)
	}},
	{"concurrent renewals keep the latest deadline", touchedAtOnce},
	{"it renews an expired lock that has not been reclaimed", func(s *scene) {
		h := s.alice.takes("a", short)
		s.pass(h.Timeout + near + pause)
		touched := s.alice.touches("a", h)
		if !touched.ExpiresAt.After(h.ExpiresAt) {
			s.Errorf("after a late renewal the deadline is %v; want it later than %v", touched.ExpiresAt, h.ExpiresAt)
		}
		s.stands("a", touched)
		s.bob.forces("a", touched)
	}},
	{"it fails for another client's lock", func(s *scene) {
		h := s.alice.takes("a", long)
		s.pass(near + pause)
		s.bob.cannotTouch("a")
		s.stands("a", h)
	}},
	{"it fails for a free semaphore", func(s *scene) {
		s.alice.cannotTouch("a")
		s.free("a")
	}},
	{"it fails after a release", func(s *scene) {
		s.alice.takes("a", long)
		s.alice.releases("a")
		s.alice.cannotTouch("a")
		s.free("a")
		b := s.bob.takes("a", long)
		s.alice.cannotTouch("a")
		s.stands("a", b)
	}},
}

func touchedAtOnce(s *scene) {
	h := s.alice.takes("a", long)
	s.pass(near + pause)
	var touching sync.WaitGroup
	var mu sync.Mutex
	latest := time.Time{}
	for range 8 {
		touching.Add(1)
		s.start(func() {
			defer touching.Done()
			info, err := s.alice.Touch(s.ctx, s.full("a"))
			if err != nil || info.Status != sema.Acquired || info.Token != h.Token {
				s.Errorf("alice: concurrent Touch = %v, error %v", show(info), err)
			}
			mu.Lock()
			defer mu.Unlock()
			if info.ExpiresAt.After(latest) {
				latest = info.ExpiresAt
			}
		})
	}
	touching.Wait()
	info, err := s.bob.Get(s.ctx, s.full("a"))
	if err != nil || info.ExpiresAt.Before(latest.Add(-near)) || !info.ExpiresAt.After(h.ExpiresAt) {
		s.Errorf("a renewal returned the deadline %v, but Get then returned %v, error %v", latest, show(info), err)
	}
}
