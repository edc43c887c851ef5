package wakeup

import (
	"context"
	"sync"
)

// Rounds runs a check for many callers at once. A round serves all callers that arrived before it began. A caller never
// shares a round that is running, because that round may have missed something that the caller has seen.
type Rounds struct {
	requested chan struct{} // signaled when next is set

	mu   sync.Mutex
	next *Round // has not begun; nil if it has no caller
}

// A Round is one run of the check.
type Round struct {
	done      chan struct{}
	succeeded bool
}

// Done returns a channel that is closed when the round has ended. It stays open if [Rounds.Serve] returns first.
func (r *Round) Done() <-chan struct{} { return r.done }

// Succeeded returns the result of the check. It may be called only after Done is closed.
func (r *Round) Succeeded() bool { return r.succeeded }

// NewRounds returns Rounds that wait for a call of [Rounds.Serve].
func NewRounds() *Rounds {
	return &Rounds{requested: make(chan struct{}, 1)}
}

// Join returns the next round that will begin.
func (q *Rounds) Join() *Round {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.next == nil {
		q.next = &Round{done: make(chan struct{})}
		Signal(q.requested)
	}
	return q.next
}

// Serve runs the requested rounds one at a time, until ctx is done.
func (q *Rounds) Serve(ctx context.Context, check func(context.Context) bool) {
	for {
		select {
		case <-q.requested:
		case <-ctx.Done():
			return
		}
		round := q.take()
		round.succeeded = check(ctx)
		close(round.done)
	}
}

func (q *Rounds) take() *Round {
	q.mu.Lock()
	defer q.mu.Unlock()
	next := q.next
	q.next = nil
	return next
}
