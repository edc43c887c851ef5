package fsm

import (
	"math/bits"

	"github.com/semanode/sema"
)

// The memory of each object on a 64-bit machine, excluding its strings and including its share of the
// maps and trees that index it. Those are between half full and full, so these figures are averages.
const (
	holdBytes    = 234 // a semaphore with one hold
	ticketBytes  = 208
	clientBytes  = 132
	accountBytes = 160
	outcomeBytes = 36
	endedBytes   = 96 // an ended hold in an outcome
)

// bytes returns the memory used by the state. It depends only on the replicated state, so it is the
// same on every replica.
func (st *state) bytes() uint64 {
	return st.size + st.clients.youngSize + st.clients.oldSize + uint64(len(st.accounts))*accountBytes
}

// sizeOf returns the memory of an exclusive hold, including the semaphore's name.
func (s *semaphore) sizeOf(h *hold) uint64 { return holdBytes + textBytes(s.name) + textBytes(h.owner) }

// size returns the memory of a ticket, which shares its semaphore's name. A ticket with lock options
// reserves the memory of its future hold, because many can be granted at once and it is too late to
// reject them then.
func (t *ticket) size() uint64 { return ticketBytes + textBytes(t.owner) + TermsBytes(t.terms) }

// termsBytes is the memory to reserve for a hold with lock options, beyond that of an exclusive lock and without its
// slots. It covers a new group, or a fence of average length: a group has at most maxFenceIDs long fences in use.
const termsBytes = 900

// TermsBytes returns the additional memory that an acquire with these lock options may need,
// compared with an acquire whose options are nil.
func TermsBytes(t *sema.Terms) uint64 {
	switch {
	case t == nil:
		return 0
	case t.Shared:
		return termsBytes
	}
	return termsBytes + slotBytes*uint64(weightOf(*t))
}

// textBytes returns the memory of a string, rounded up as Go's allocator does.
func textBytes(s string) uint64 {
	n := uint64(len(s))
	switch {
	case n <= 32:
		return (n + 7) &^ 7
	case n <= 256:
		return (n + 15) &^ 15
	}
	return (n + 31) &^ 31
}

// size returns the memory of a client's record.
func (c *client) size() uint64 {
	if len(c.outcomes) == 0 {
		return clientBytes
	}
	return clientBytes + outcomeBytes<<bits.Len(uint(len(c.outcomes)-1)) + uint64(c.endedBytes)
}

// endedSize returns the memory of the ended hold in an outcome.
func (o *outcome) endedSize() uint32 {
	if o.ended == nil {
		return 0
	}
	return endedBytes + uint32(textBytes(o.ended.owner))
}

// Bytes returns the approximate memory used by the state: holds, queues and client records. It
// takes no lock and may be called at any time.
func (m *Machine) Bytes() uint64 { return m.bytes.Load() }

// KnowsAttempt reports whether an attempt has a hold, a ticket or a recorded outcome, in which case
// retrying it needs no more memory.
func (m *Machine) KnowsAttempt(name string, a sema.Attempt) bool {
	if a.Client.IsZero() {
		return false
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	if c := m.state.clients.get(a.Client); c != nil {
		if _, decided := c.find(a.Seq); decided || c.finished(a.Seq) {
			return true
		}
	}
	if m.state.tickets.byAttempt[idOf(a)] != nil {
		return true
	}
	s, held := m.state.semaphores.get(name)
	return held && m.state.findAttempt(s, a) != nil
}

// KnowsClient reports whether a client has a record, in which case its next command does not
// allocate one.
func (m *Machine) KnowsClient(id sema.ClientID) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.state.clients.get(id) != nil
}
