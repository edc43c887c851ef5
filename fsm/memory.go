package fsm

import (
	"fmt"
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

// The memory of a group, of a member without its owner, slots and fence, and of a slot. These are
// constants so that all replicas agree; see [state.bytes].
const (
	groupBytes  = 640
	memberBytes = 400
	slotBytes   = 2
)

// size returns the memory of a member. A shared fence is counted in [fences.sharedBytes] instead.
func (m *member) size() uint64 {
	n := memberBytes + textBytes(m.owner) + uint64(slotBytes*len(m.slots))
	if !m.sharesFence() {
		n += textBytes(m.fence)
	}
	return n
}

// size returns the memory of a ticket, which shares its semaphore's name. A ticket with lock options
// reserves the memory of its future hold, because many can be granted at once and it is too late to
// reject them then.
func (t *ticket) size() uint64 {
	_, terms := t.request()
	size := ticketBytes + textBytes(t.owner) + TermsBytes(terms)
	if ml := t.multi(); ml != nil {
		size += 2 * textBytes(ml.parts[0].Name)
	}
	return size
}

// The memory of a multiLock without its parts, and of a part without its name.
const (
	multiBytes = 192
	partBytes  = 48
)

// size returns the memory that a granted multi-lock uses in addition to its holds.
func (ml *multiLock) size() uint64 {
	size := uint64(multiBytes)
	for _, p := range ml.parts {
		size += partBytes + textBytes(p.Name)
	}
	return size
}

// termsBytes is the memory to reserve for a hold with lock options, beyond that of an exclusive lock and without its
// slots. It covers a new group, or a fence of average length: a group has at most maxFenceIDs long fences in use.
const termsBytes = 900

// TermsBytes returns the additional memory that an acquire with these lock options may need,
// compared with an acquire whose options are nil.
func TermsBytes(t *sema.Terms) uint64 {
	if t == nil {
		return 0
	}
	size := modeBytes(*t)
	if isMulti(t) {
		size += multiBytes + partBytes
		for p := range t.Also.All() { // termsBytes also covers a reservation
			size += holdBytes + sema.MaxOwnerBytes + partBytes + 2*textBytes(p.Name) + modeBytes(p.Terms())
		}
	}
	return size
}

func modeBytes(t sema.Terms) uint64 {
	if t.Shared {
		return termsBytes
	}
	return termsBytes + slotBytes*uint64(weightOf(t))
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

func (c *client) size() uint64 {
	if len(c.outcomes) == 0 {
		return clientBytes
	}
	return clientBytes + outcomeBytes<<bits.Len(uint(len(c.outcomes)-1)) + uint64(c.endedBytes)
}

func (o *outcome) endedSize() uint32 {
	if o.ended == nil {
		return 0
	}
	return endedBytes + uint32(textBytes(o.ended.owner))
}

// Bytes returns the approximate memory used by the state: holds, queues and client records. It
// takes no lock and may be called at any time.
func (m *Machine) Bytes() uint64 { return m.bytes.Load() }

// SetMemoryLimit limits the state's memory, as measured by [Machine.Bytes]. Zero means no limit. A
// snapshot that exceeds the limit is not restored, and a log entry that exceeds it fails the
// machine, both with a [MemoryLimitError]. A starting node uses the limit to report that its state
// does not fit, instead of being killed by the operating system on every start. SetMemoryLimit may
// be called at any time.
func (m *Machine) SetMemoryLimit(bytes uint64) { m.memoryLimit.Store(bytes) }

// MemoryLimitError reports that the state exceeds the limit set with [Machine.SetMemoryLimit].
type MemoryLimitError struct {
	Needed  uint64 // bytes needed by the whole snapshot or, for a log entry, by the state so far
	Allowed uint64
}

func (e *MemoryLimitError) Error() string {
	return fmt.Sprintf("the state uses %.1f MB of memory (limit %.1f MB)", float64(e.Needed)/1e6, float64(e.Allowed)/1e6)
}

// checkMemory returns an error if size exceeds the allowed bytes. Zero means no limit.
func checkMemory(size, allowed uint64) error {
	if allowed == 0 || size <= allowed {
		return nil
	}
	return &MemoryLimitError{Needed: size, Allowed: allowed}
}
