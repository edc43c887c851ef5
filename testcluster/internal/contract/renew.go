package contract

import (
	"sync"
	"time"

	"github.com/semanode/sema"
)

// touchChecks test renewals.

var touchChecks = []Check{
	{"it resets the deadline to a full TTL from now", func(s *fixture) {
		h := s.alice.mustAcquire("a", shortTTL)
		s.sleep(shortTTL / 2)
		touched := s.alice.mustRenew("a", h)
		moved := touched.ExpiresAt.Sub(h.ExpiresAt)
		if moved < shortTTL/2-tolerance || touched.UpdatedAt.Sub(h.UpdatedAt) < shortTTL/2-tolerance {
			s.Errorf("a renewal after %v moved the deadline by %v\nfrom %v\nto   %v",
				shortTTL/2, moved, formatInfo(h.Info), formatInfo(touched.Info))
		}
		s.checkUnchanged("a", touched)
		s.bob.mustReclaim("a", touched)
	}},
	{"repeated renewals keep the lock for many TTLs", func(s *fixture) {
		s.repeatIfLate(shortTTL, func(name string, ttl time.Duration) bool {
			h := s.alice.mustAcquire(name, ttl)
			for range 4 {
				s.sleep(ttl / 2)
				h = s.alice.mustRenew(name, h)
				if !s.bob.rejectedInTime(name, h) {
					return false
				}
			}
			s.bob.mustReclaim(name, h)
			return true
		})
	}},
	{"it never shortens the deadline", func(s *fixture) {
		h := s.alice.mustAcquire("a", longTTL)
		latest := h
		for range 20 {
			latest = s.alice.mustRenew("a", latest)
		}
		s.checkUnchanged("a", latest)
	}},
	{"concurrent renewals keep the latest deadline", concurrentRenewals},
	{"it renews an expired lock that has not been reclaimed", func(s *fixture) {
		h := s.alice.mustAcquire("a", shortTTL)
		s.sleep(h.Timeout + tolerance + pollInterval)
		touched := s.alice.mustRenew("a", h)
		if !touched.ExpiresAt.After(h.ExpiresAt) {
			s.Errorf("after a late renewal the deadline is %v; want it later than %v", touched.ExpiresAt, h.ExpiresAt)
		}
		s.checkUnchanged("a", touched)
		s.bob.mustReclaim("a", touched)
	}},
	{"it fails for another client's lock", func(s *fixture) {
		h := s.alice.mustAcquire("a", longTTL)
		s.sleep(tolerance + pollInterval)
		s.bob.mustFailRenew("a")
		s.checkUnchanged("a", h)
	}},
	{"it fails for a free semaphore", func(s *fixture) {
		s.alice.mustFailRenew("a")
		s.checkFree("a")
	}},
	{"it fails after a release", func(s *fixture) {
		s.alice.mustAcquire("a", longTTL)
		s.alice.mustRelease("a")
		s.alice.mustFailRenew("a")
		s.checkFree("a")
		b := s.bob.mustAcquire("a", longTTL)
		s.alice.mustFailRenew("a")
		s.checkUnchanged("a", b)
	}},
}

func concurrentRenewals(s *fixture) {
	h := s.alice.mustAcquire("a", longTTL)
	s.sleep(tolerance + pollInterval)
	var touching sync.WaitGroup
	var mu sync.Mutex
	latest := time.Time{}
	for range 8 {
		touching.Go(func() {
			info, err := s.alice.Touch(s.ctx, s.fullName("a"))
			if err != nil || info.Status != sema.Acquired || info.Token != h.Token {
				s.Errorf("alice: concurrent Touch = %v, error %v", formatInfo(info), err)
			}
			mu.Lock()
			defer mu.Unlock()
			if info.ExpiresAt.After(latest) {
				latest = info.ExpiresAt
			}
		})
	}
	touching.Wait()
	info, err := s.bob.Get(s.ctx, s.fullName("a"))
	if err != nil || info.ExpiresAt.Before(latest.Add(-tolerance)) || !info.ExpiresAt.After(h.ExpiresAt) {
		s.Errorf("a renewal returned the deadline %v, but Get then returned %v, error %v", latest, formatInfo(info), err)
	}
}
