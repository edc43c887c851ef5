// Package asynclog writes logs in the background, so that nobody who logs waits for the output: the
// reader of a pipe may have stopped reading, and a disk may hang. Lines wait in a queue of bounded
// size, which a goroutine empties. When the queue is full, lines are dropped and counted. Once there is
// room again, a line says how many were lost.
package asynclog

import (
	"sync"
	"time"
)

// capacity is the most that may wait, in bytes: some 8,000 lines.
const capacity = 1 << 20

// queue holds the lines that wait to be written. Its goroutine runs only while there are any, so
// the queue needs no Close.
type queue struct {
	mu         sync.Mutex
	waiting    []line
	size       int                // of waiting, and of the line that is being written
	unreported uint64             // lines that were lost since the last report
	lost       uint64             // all lines that were lost
	report     func(lines uint64) // writes how many lines were lost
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
	if full || q.unreported > 0 && q.size > capacity/2 { // after a loss, wait until half is free, so that one report covers many lines
		q.unreported++
		q.lost++
		return
	}
	q.reportLost()
	q.push(line{size, write})
}

// reportLost adds a line that says how many were lost at this point. mu is held.
func (q *queue) reportLost() {
	if n := q.unreported; n > 0 {
		q.unreported = 0
		q.push(line{write: func() { q.report(n) }})
	}
}

// push has mu held.
func (q *queue) push(l line) {
	q.waiting = append(q.waiting, l)
	q.size += l.size
	if q.idle == nil {
		q.idle = make(chan struct{})
		go q.run(q.idle) // until all is written; flush waits for it
	}
}

func (q *queue) run(idle chan struct{}) {
	defer close(idle)
	for l := (line{}); ; {
		var more bool
		if l, more = q.next(l); !more {
			return
		}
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
		q.waiting, q.idle = nil, nil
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

// flush waits until everything is written that was added before, but no longer than limit.
func (q *queue) flush(limit time.Duration) {
	q.mu.Lock()
	idle := q.idle
	q.mu.Unlock()
	if idle == nil {
		return
	}
	late := time.NewTimer(limit)
	defer late.Stop()
	select {
	case <-idle:
	case <-late.C:
	}
}
