package fsm

import (
	"time"

	"github.com/semanode/sema"
)

// A ticket is an acquire that waits in a semaphore's queue. Snapshots share tickets with the state.
// Only the links ever change, and snapshots do not read them.
type ticket struct {
	number  uint64 // increases across the whole cluster, so it orders every queue
	name    string
	owner   string
	timeout time.Duration
	since   int64 // wall-clock time
	attempt attemptID
	account *account    // may be nil
	terms   *sema.Terms // nil for a plain exclusive lock

	prev, next *ticket // links in the queue
}

// attemptID identifies an attempt: a sema.Attempt without LowestOpen.
type attemptID struct {
	client sema.ClientID
	seq    uint64
}

func idOf(a sema.Attempt) attemptID { return attemptID{a.Client, a.Seq} }

// lowestOpen returns the lowest sequence number that the client can have open at the same time as a. It
// is used to recreate the record of a client that was discarded during a wait.
func (a attemptID) lowestOpen() uint64 { return a.seq - min(a.seq, sema.MaxOpenAttempts-1) }

// queue is a semaphore's FIFO queue of tickets. It is a doubly linked list, so appending a ticket and
// removing one from any position take O(1).
type queue struct {
	first, last *ticket
	length      int
}

// len returns the number of waiters. l may be nil.
func (l *queue) len() int {
	if l == nil {
		return 0
	}
	return l.length
}

// head returns the first ticket, or nil if l is nil or empty.
func (l *queue) head() *ticket {
	if l == nil {
		return nil
	}
	return l.first
}

func (l *queue) pushBack(t *ticket) {
	t.prev = l.last
	if l.last == nil {
		l.first = t
	} else {
		l.last.next = t
	}
	l.last = t
	l.length++
}

func (l *queue) remove(t *ticket) {
	if t.prev == nil {
		l.first = t.next
	} else {
		t.prev.next = t.next
	}
	if t.next == nil {
		l.last = t.prev
	} else {
		t.next.prev = t.prev
	}
	t.prev, t.next = nil, nil
	l.length--
}

// tickets indexes the tickets of all queues: by number for snapshots, and by attempt for retries.
type tickets struct {
	last         uint64 // the highest number assigned so far
	byNumber     tree[uint64, *ticket]
	byAttempt    map[attemptID]*ticket
	nonExclusive int // number of non-exclusive tickets, which can be granted without a hold ending
}

func newTickets() tickets {
	return tickets{
		byNumber:  newTree(func(a, b entry[uint64, *ticket]) bool { return a.key < b.key }),
		byAttempt: map[attemptID]*ticket{},
	}
}

func (st *state) enqueue(s *semaphore, t *ticket) {
	st.recordChange(s)
	st.tickets.byNumber.Set(entry[uint64, *ticket]{t.number, t})
	st.tickets.byAttempt[t.attempt] = t
	if s.queue == nil {
		s.queue = new(queue)
	}
	s.queue.pushBack(t)
	st.size += t.size()
	st.accounts.add(t.account, 0, 1)
	if t.terms != nil && !t.terms.Exclusive() {
		st.tickets.nonExclusive++
	}
}

// dequeue removes a ticket from any position in the semaphore's queue.
func (st *state) dequeue(s *semaphore, t *ticket) {
	st.recordChange(s)
	st.tickets.byNumber.Delete(entry[uint64, *ticket]{key: t.number})
	delete(st.tickets.byAttempt, t.attempt)
	s.queue.remove(t)
	st.size -= t.size()
	st.accounts.add(t.account, 0, -1)
	if t.terms != nil && !t.terms.Exclusive() {
		st.tickets.nonExclusive--
	}
}
