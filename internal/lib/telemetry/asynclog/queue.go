// Package asynclog writes logs in the background, so that logging never blocks on a full pipe or a hung
// disk. A goroutine drains a bounded queue of lines. When the queue is full, lines are dropped and
// counted, and their number is logged once there is space again.
package asynclog

import (
	"sync"
	"time"
)

// capacity is the size limit of a queue in bytes, about 8,000 lines.
const capacity = 1 << 20

// queue holds the lines that wait to be written. Its goroutine runs only while there are any, so
// the queue needs no Close.
type queue struct {
	mu         sync.Mutex
	waiting    []line
	size       int                // bytes in waiting and in the line being written
	unreported uint64             // lines dropped since the last report
	lost       uint64             // total lines dropped
	report     func(lines uint64) // logs the number of dropped lines
	idle       chan struct{}      // closed when the goroutine has ended; nil if there is none
}

type line struct {
	size  int
	write func()
}

// add adds a line. It never blocks.
func (q *queue) add(size int, write func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	full := q.size > 0 && q.size+size > capacity
	// After a drop, wait until the queue is half empty, so that one report covers many lines.
	draining := q.unreported > 0 && q.size > capacity/2
	if full || draining {
		q.unreported++
		q.lost++
		return
	}
	q.reportLost()
	q.push(line{size, write})
}

// reportLost queues a line with the number of lines that were dropped at this point. The caller holds
// mu.
func (q *queue) reportLost() {
	if n := q.unreported; n > 0 {
		q.unreported = 0
		q.push(line{write: func() { q.report(n) }})
	}
}

// push appends a line and starts the goroutine if necessary. The caller holds mu.
func (q *queue) push(l line) {
	q.waiting = append(q.waiting, l)
	q.size += l.size
	if q.idle == nil {
		q.idle = make(chan struct{})
		go q.run(q.idle) // exits when the queue is empty; flush waits for it
	}
}

func (q *queue) run(idle chan struct{}) {
	defer close(idle)
	for l, more := q.next(line{}); more; l, more = q.next(l) {
		l.write()
	}
}

// next returns the line after the one that was written, or false if there is none.
func (q *queue) next(written line) (line, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.size -= written.size
	if len(q.waiting) == 0 {
		q.reportLost()
	}
	if len(q.waiting) == 0 {
		q.waiting = nil
		q.idle = nil
		return line{}, false
	}
	l := q.waiting[0]
	q.waiting[0] = line{}
	q.waiting = q.waiting[1:]
	return l, true
}

// fail counts a line that could not be written.
func (q *queue) fail() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.lost++
}

func (q *queue) losses() uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.lost
}

// flush waits until all earlier lines are written, for at most limit.
func (q *queue) flush(limit time.Duration) {
	q.mu.Lock()
	idle := q.idle
	q.mu.Unlock()
	if idle == nil {
		return
	}
	select {
	case <-idle:
	case <-time.After(limit):
	}
}
