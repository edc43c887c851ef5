package fsm

import (
	"math"
	"slices"

	"github.com/semanode/sema"
)

// maxCounter is a value that neither cluster time nor a ticket number reaches within a century.
const maxCounter = 1 << 62

// Examine validates a state from outside the cluster, such as a backup. It checks invariants that
// hold for every state built from log entries but that a checksum does not prove: no counter is
// about to overflow, tokens are unique, and TTLs are within the limits of package sema. Its errors
// match [ErrMalformed]. It is for machines that are not part of a cluster.
func (m *Machine) Examine() error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	st := m.state
	switch {
	case st.lastToken > math.MaxInt64:
		return malformed("last token %d exceeds the maximum of %d", st.lastToken, uint64(math.MaxInt64))
	case st.clock >= maxCounter:
		return malformed("cluster time is %d, want less than %d", st.clock, uint64(maxCounter))
	case st.tickets.last >= maxCounter:
		return malformed("last ticket is %d, want less than %d", st.tickets.last, uint64(maxCounter))
	}
	return st.validateHolds()
}

func (st *state) validateHolds() (err error) {
	tokens := make([]uint64, 0, st.held)
	st.semaphores.ascend("", func(_ string, s *semaphore) bool {
		s.each(0, func(h *hold, _ *member) bool { tokens = append(tokens, h.token); return true })
		err = st.validateTimes(s)
		return err == nil
	})
	if err != nil {
		return err
	}
	slices.Sort(tokens)
	for i := 1; i < len(tokens); i++ {
		if tokens[i] == tokens[i-1] {
			return malformed("duplicate token %d", tokens[i])
		}
	}
	return nil
}

// validateTimes checks the TTLs and deadlines of a semaphore's holders and waiters.
func (st *state) validateTimes(s *semaphore) (err error) {
	s.each(0, func(h *hold, m *member) bool {
		switch latest := st.clock.Add(sema.MaxTimeout); {
		case sema.ValidateTimeout(h.timeout) != nil:
			err = malformed("the hold on %q: %w", s.name, sema.ValidateTimeout(h.timeout))
		case h.deadline > latest || m != nil && m.until > latest:
			err = malformed("the hold on %q ends at %d, too far after cluster time %d", s.name, h.deadline, st.clock)
		}
		return err == nil
	})
	if err != nil {
		return err
	}
	for t := s.queue.head(); t != nil; t = t.next {
		if err := sema.ValidateTimeout(t.timeout); err != nil {
			return malformed("ticket %d: %w", t.number, err)
		}
	}
	return nil
}
