package cluster

import (
	"sync"
	"time"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/failpoint"
)

// deadlines is a heap of holds, ordered by deadline. A new leader builds it from the state, and updates it with the
// answers to its entries. It may be out of date, because the state machine checks token and deadline again before it
// ends a hold.
//
// A touch does not move its hold in the heap: that would cost O(log n) for the most frequent command. Instead, when
// the old deadline has come, the hold is put back with the new one.
type deadlines struct {
	changed chan struct{} // holds one token when the earliest deadline has changed

	mu      sync.Mutex
	heap    deadlineHeap
	byToken map[uint64]uint32 // the slot of each hold
}

func newDeadlines() *deadlines {
	return &deadlines{changed: make(chan struct{}, 1), byToken: map[uint64]uint32{}}
}

// add puts a hold into the heap, or moves it.
func (e *deadlines) add(d fsm.Deadline) {
	e.mu.Lock()
	defer e.mu.Unlock()
	slot, known := e.byToken[d.Token]
	if known {
		index := int(e.heap.slots.at(slot).index)
		e.heap.settle(index, heapItem{d.At, slot})
	} else {
		slot = e.heap.slots.add(heapHold{name: d.Name, token: d.Token})
		e.byToken[d.Token] = slot
		e.heap.push(heapItem{d.At, slot})
	}
	if e.heap.order[0].slot == slot {
		e.wake()
	}
}

// wake has the leader look at the deadlines at once.
func (e *deadlines) wake() {
	select {
	case e.changed <- struct{}{}:
	default:
	}
}

// next returns the earliest deadline, if there is a hold.
func (e *deadlines) next() (at fsm.Time, ok bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.heap.order) == 0 {
		return 0, false
	}
	return e.heap.order[0].at, true
}

func (e *deadlines) remove(token uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if slot, known := e.byToken[token]; known {
		e.heap.remove(int(e.heap.slots.at(slot).index))
		e.drop(slot)
	}
}

// takeDue removes the holds whose deadline has passed, up to limit, and returns them.
func (e *deadlines) takeDue(now fsm.Time, limit int) []fsm.Deadline {
	e.mu.Lock()
	defer e.mu.Unlock()
	var due []fsm.Deadline
	for len(e.heap.order) > 0 && len(due) < limit && e.heap.order[0].at <= now {
		first := e.heap.order[0]
		e.heap.remove(0)
		hold := e.heap.slots.at(first.slot)
		due = append(due, fsm.Deadline{Name: hold.name, Token: hold.token, At: first.at})
		e.drop(first.slot)
	}
	return due
}

// drop forgets a hold that is no longer in the heap.
func (e *deadlines) drop(slot uint32) {
	delete(e.byToken, e.heap.slots.at(slot).token)
	e.heap.slots.free(slot)
}

// deadlinePage is how many semaphores are read at a time when the heap is made.
const deadlinePage = 1024

// maxExpiries is the most holds that are ended at a time.
const maxExpiries = 256

// watchDeadlines builds the heaps and then runs until the term ends. It expires a hold at its deadline if it has waiters
// or was released during its minimum hold time, and otherwise after the retention time. It also requests clock entries.
func (l *leader) watchDeadlines() {
	l.goOn()
	for next, more := "", true; more && l.ctx.Err() == nil; more = next != "" {
		next = l.node.machine.Deadlines(next, deadlinePage, func(d fsm.Deadline) {
			if d.Finished {
				l.finishedDeadlines.add(d)
			} else {
				l.deadlines.add(d)
			}
			switch {
			case d.Waiting && d.Beside:
				l.besideLines.add(d.Name)
			case d.Waiting:
				l.awaitedDeadlines.add(d)
			}
		})
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-l.ctx.Done():
			return
		case <-timer.C:
		case <-l.awaitedDeadlines.changed:
		case <-l.finishedDeadlines.changed:
		}
		wait := clockTick
		if l.clock.mayExpire() && !failpoint.On(failpoint.NoExpiry) {
			l.endOverdue(l.awaitedDeadlines, 0, func(d fsm.Deadline) bool { return d.Waiting && !d.Beside })
			l.endOverdue(l.finishedDeadlines, 0, func(d fsm.Deadline) bool { return d.Finished })
			l.endInTheWay()
			l.endOverdue(l.deadlines, l.retention(), func(fsm.Deadline) bool { return true })
			wait = min(l.untilDeadline(), l.requestClockEntry())
		}
		timer.Reset(wait)
	}
}

// untilDeadline returns how long to wait for the next deadline. It is a tick at most, because the clock only notices
// a pause of the process if it is read that often.
func (l *leader) untilDeadline() time.Duration {
	wait, now := clockTick, l.clock.now()
	for _, deadlines := range []*deadlines{l.awaitedDeadlines, l.finishedDeadlines} {
		if at, ok := deadlines.next(); ok {
			wait = min(wait, max(time.Millisecond, time.Duration(at-now)))
		}
	}
	return wait
}

// endOverdue proposes to end the holds that have been overdue for the retention time, if wanted agrees.
func (l *leader) endOverdue(from *deadlines, retention time.Duration, wanted func(fsm.Deadline) bool) {
	now := l.clock.now()
	for _, due := range from.takeDue(now.Add(-retention), maxExpiries) {
		d, held := l.node.machine.DeadlineOf(due.Name, due.Token)
		if !held || !wanted(d) {
			continue
		}
		if d.At.Add(retention) > now { // it was touched
			from.add(d)
			continue
		}
		// When the expiry is decided, noteResult removes the hold. Until then it is in the heap again, one second
		// ahead, in case the queue is full or a touch saves the hold.
		retry := d
		retry.At = now.Add(time.Second - retention)
		from.add(retry)
		_ = l.enqueue(newProposal(fsm.Command{Kind: fsm.Expire, Name: d.Name, Token: d.Token, Deadline: d.At}))
	}
}

// deadlineHeap is a binary heap (Williams, 1964). With a pointer for each of a million holds, every garbage
// collection would have to follow them all. So the heap has none, except those to the names, which the state machine
// keeps in any case.
type deadlineHeap struct {
	order []heapItem // the parent of i is at (i-1)/2, and not later
	slots slots
}

// heapItem is a hold in the heap. Its deadline is from when it was put there, and may be out of date.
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

// settle puts d where it belongs, up or down from a free place at index.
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

// heapHold is a hold in the heap.
type heapHold struct {
	name  string
	token uint64
	index uint32 // in order
}

// slots stores holds under numbers. It allocates them in chunks, which are never moved and never freed.
type slots struct {
	chunks []*[slotChunk]heapHold
	unused []uint32
}

const slotChunk = 1 << 10

func (s *slots) at(slot uint32) *heapHold { return &s.chunks[slot/slotChunk][slot%slotChunk] }

// add stores a hold, and returns the number of its slot.
func (s *slots) add(hold heapHold) uint32 {
	if len(s.unused) == 0 {
		first := uint32(len(s.chunks)) * slotChunk
		s.chunks = append(s.chunks, new([slotChunk]heapHold))
		for i := range uint32(slotChunk) {
			s.unused = append(s.unused, first+slotChunk-1-i)
		}
	}
	slot := s.unused[len(s.unused)-1]
	s.unused = s.unused[:len(s.unused)-1]
	*s.at(slot) = hold
	return slot
}

// free makes a slot available for another hold.
func (s *slots) free(slot uint32) {
	*s.at(slot) = heapHold{}
	s.unused = append(s.unused, slot)
}
