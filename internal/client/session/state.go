package session

import (
	"time"

	"github.com/semanode/sema/internal/wire"
)

type nameState struct {
	held    hold
	unknown []acquire // acquires with an unknown outcome, oldest first
}

// hold is a granted lock. The zero value means that no lock is held.
type hold struct {
	token     uint64
	createdAt time.Time // distinguishes it from a grant with the same token in another cluster
	by        Attempt   // the attempt that acquired it
	// releasing is set if a release may have taken effect. If the lock then turns out to be gone, that
	// release counts as successful.
	releasing bool
}

// acquire is an attempt together with its request. It is stored in a nameState while its outcome is
// unknown and no call is using it.
type acquire struct {
	Attempt
	request wire.AcquireRequest // without Attempt and Retry
}

// firstName returns the name under which the session stores its state for name. For one of the other names
// of its multi-locks, that is the first name of the latest lock or, if there is none, of an acquire with an
// unknown outcome.
func (s *Session) firstName(name string) string {
	if !s.inAlso(name) {
		return name
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	first := name
	best := hold{}
	for candidate, m := range s.names {
		if first == name || m.held.supersedes(best) {
			first = candidate
			best = m.held
		}
	}
	return first
}

// inAlso reports whether the session adds name to every acquire.
func (s *Session) inAlso(name string) bool {
	if s.terms == nil {
		return false
	}
	for p := range s.terms.Also.All() {
		if p.Name == name {
			return true
		}
	}
	return false
}

// supersedes reports whether h is the later of two locks. A lock that may have been released comes first.
func (h hold) supersedes(other hold) bool {
	if h.token != 0 && other.token != 0 && h.releasing != other.releasing {
		return other.releasing
	}
	return h.token > other.token
}

// held returns the session's lock on name, or the zero hold.
func (s *Session) held(name string) hold {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.names[name].held
}

// forget removes the lock on name if it has the given token. The name may have been acquired again
// since.
func (s *Session) forget(name string, token uint64) {
	s.update(name, func(m *nameState) {
		if m.held.token == token {
			m.held = hold{}
		}
	})
}

// forgetGrant is like forget, but keeps a later lock that has the same token.
func (s *Session) forgetGrant(name string, held hold) {
	s.update(name, func(m *nameState) {
		if m.held.by == held.by {
			m.held = hold{}
		}
	})
}

// markReleasing records that a release of the lock with the given token may have taken effect.
func (s *Session) markReleasing(name string, token uint64) {
	s.update(name, func(m *nameState) {
		if m.held.token == token && token != 0 {
			m.held.releasing = true
		}
	})
}

// keepUnknown stores acquires with an unknown outcome for the next call on name.
func (s *Session) keepUnknown(name string, as ...acquire) {
	s.update(name, func(m *nameState) { m.unknown = append(m.unknown, as...) })
}

// takeUnknown removes and returns the acquires of name with an unknown outcome. The caller must close
// them or store them again with keepUnknown.
func (s *Session) takeUnknown(name string) (held hold, unknown []acquire) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.names[name]
	if len(m.unknown) > 0 {
		s.store(name, nameState{held: m.held})
	}
	return m.held, m.unknown
}

func (s *Session) update(name string, by func(*nameState)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.names[name]
	by(&m)
	s.store(name, m)
}

// store saves the state of a name, or deletes it if it is empty. s.mu must be held.
func (s *Session) store(name string, m nameState) {
	if m.held.token == 0 && len(m.unknown) == 0 {
		delete(s.names, name)
		return
	}
	s.names[name] = m
}
