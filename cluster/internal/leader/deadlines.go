package leader

import (
	"sync"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/lib/wakeup"
)

// deadlines is a heap of locks, ordered by deadline. A new leader builds it from the state and updates
// it with the results of its entries. It may be stale, which is safe because the state machine checks
// the token and deadline again before it expires a lock.
//
// A renewal does not update the heap, because that would cost O(log n) for the most frequent command.
// Instead, the lock is reinserted with its new deadline when the old one is reached.
type deadlines struct {
	changed chan struct{} // signals that the earliest deadline has changed

	mu      sync.Mutex
	heap    deadlineHeap
	byToken map[uint64]uint32 // the slot of each lock
}

func newDeadlines() *deadlines {
	return &deadlines{changed: make(chan struct{}, 1), byToken: map[uint64]uint32{}}
}

// add inserts a lock, or updates its deadline. It ignores a lock without a TTL.
func (ds *deadlines) add(d fsm.Deadline) { ds.set(d, true) }

// addOrAdvance is like add but keeps an earlier deadline that the heap already has. A swap can move a deadline
// in either direction, and an outdated one is harmless only if it is too early.
func (ds *deadlines) addOrAdvance(d fsm.Deadline) { ds.set(d, false) }

func (ds *deadlines) set(d fsm.Deadline, postpone bool) {
	if d.At == fsm.Never {
		return
	}
	ds.mu.Lock()
	defer ds.mu.Unlock()
	slot, known := ds.byToken[d.Token]
	if known {
		index := int(ds.heap.slots.at(slot).index)
		if !postpone && ds.heap.order[index].at <= d.At {
			return
		}
		ds.heap.settle(index, heapItem{d.At, slot})
	} else {
		slot = ds.heap.slots.add(heapLock{name: d.Name, token: d.Token})
		ds.byToken[d.Token] = slot
		ds.heap.push(heapItem{d.At, slot})
	}
	if ds.heap.order[0].slot == slot {
		ds.wake()
	}
}

// wake makes watchDeadlines check the deadlines immediately.
func (ds *deadlines) wake() { wakeup.Signal(ds.changed) }

// next returns the earliest deadline, or false if the heap is empty.
func (ds *deadlines) next() (at fsm.Time, ok bool) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	if len(ds.heap.order) == 0 {
		return 0, false
	}
	return ds.heap.order[0].at, true
}

// remove removes a lock, and reports whether the heap had it.
func (ds *deadlines) remove(token uint64) bool {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	slot, known := ds.byToken[token]
	if known {
		ds.heap.remove(int(ds.heap.slots.at(slot).index))
		ds.drop(slot)
	}
	return known
}

// takeDue removes and returns up to limit locks whose deadline has passed.
func (ds *deadlines) takeDue(now fsm.Time, limit int) []fsm.Deadline {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	var due []fsm.Deadline
	for len(ds.heap.order) > 0 && len(due) < limit && ds.heap.order[0].at <= now {
		first := ds.heap.order[0]
		ds.heap.remove(0)
		lock := ds.heap.slots.at(first.slot)
		due = append(due, fsm.Deadline{Name: lock.name, Token: lock.token, At: first.at})
		ds.drop(first.slot)
	}
	return due
}

// drop frees the slot of a lock that was removed from the heap.
func (ds *deadlines) drop(slot uint32) {
	delete(ds.byToken, ds.heap.slots.at(slot).token)
	ds.heap.slots.free(slot)
}

func (ds *deadlines) len() int {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	return len(ds.heap.order)
}

// deadlineHeap is a binary heap (Williams, 1964). It avoids a pointer per lock, which the garbage
// collector would have to follow for each of a million locks. Its only pointers are to the names, which
// the state machine retains anyway.
type deadlineHeap struct {
	order []heapItem // the parent of i is at (i-1)/2, and its deadline is not later
	slots slots
}

// A heapItem is a lock's position in the heap. Its deadline dates from its insertion and may be stale.
type heapItem struct {
	at   fsm.Time
	slot uint32
}

func (h *deadlineHeap) push(d heapItem) {
	h.order = append(h.order, d)
	h.settle(len(h.order)-1, d)
}

func (h *deadlineHeap) remove(index int) {
	last := len(h.order) - 1
	moved := h.order[last]
	h.order = h.order[:last]
	if index < last {
		h.settle(index, moved)
	}
}

// settle sifts d up or down from the vacant position at index.
func (h *deadlineHeap) settle(index int, d heapItem) {
	for index > 0 && d.at < h.order[(index-1)/2].at {
		h.put(index, h.order[(index-1)/2])
		index = (index - 1) / 2
	}
	for {
		child := 2*index + 1
		if child+1 < len(h.order) && h.order[child+1].at < h.order[child].at {
			child++
		}
		if child >= len(h.order) || h.order[child].at >= d.at {
			break
		}
		h.put(index, h.order[child])
		index = child
	}
	h.put(index, d)
}

func (h *deadlineHeap) put(index int, d heapItem) {
	h.order[index] = d
	h.slots.at(d.slot).index = uint32(index)
}

// A heapLock identifies a lock in the heap.
type heapLock struct {
	name  string
	token uint64
	index uint32 // its position in deadlineHeap.order
}

// slots stores locks by number, in chunks that are never moved or freed.
type slots struct {
	chunks []*[slotChunk]heapLock
	unused []uint32
}

const slotChunk = 1 << 10

func (s *slots) at(slot uint32) *heapLock { return &s.chunks[slot/slotChunk][slot%slotChunk] }

// add stores a lock and returns its slot number.
func (s *slots) add(lock heapLock) uint32 {
	if len(s.unused) == 0 {
		first := uint32(len(s.chunks)) * slotChunk
		s.chunks = append(s.chunks, new([slotChunk]heapLock))
		for i := range uint32(slotChunk) {
			s.unused = append(s.unused, first+slotChunk-1-i)
		}
	}
	slot := s.unused[len(s.unused)-1]
	s.unused = s.unused[:len(s.unused)-1]
	*s.at(slot) = lock
	return slot
}

// free makes a slot available for reuse.
func (s *slots) free(slot uint32) {
	*s.at(slot) = heapLock{}
	s.unused = append(s.unused, slot)
}
