package dispatch

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// Any call can wait for a leader, for the leader's response or for a commit. This file limits the memory of such calls.
// Waiters and watchers stay much longer, so they have budgets of their own: see wait_memory.go.

// The resident memory that a node needs for each call in progress.
const (
	startedCallBytes   = 1 << 10  // without a goroutine
	CallBytes          = 16 << 10 // with a goroutine
	ExclusiveCallBytes = 24 << 10 // over HTTP, without the memory that its connection also needs while it is idle

	// bulkItemBytes is the additional memory for each lock of a TouchAll, apart from its name.
	bulkItemBytes = 200
	// SmallRequestBytes is the size of a request that these figures allow for.
	SmallRequestBytes = 1 << 10
	// requestCopies is how often the rest of a larger one is in memory: as received, decoded and forwarded.
	requestCopies = 3
)

// budgetEighths holds how far a call of each priority may fill the budget. A call without a goroutine may fill another
// eighth. A new leader thereby serves them even while its own forwarded calls still hang at the previous leader.
var budgetEighths = [...]uint64{wire.PriorityOrdinary: 5, wire.PriorityEssential: 7, wire.PriorityOperator: 8}

// callMemory is the budget for calls in progress. It has no mutex, because every call uses it.
type callMemory struct {
	limit, used atomic.Uint64 // bytes
	rejections  atomic.Uint64
}

// take reserves memory if the total then stays within the given eighths of the limit, and returns the amount to give
// back. That is at most a quarter of the limit, so that even on the smallest node the largest batch of renewals fits
// into what acquires with a goroutine leave free.
func (m *callMemory) take(bytes, eighths uint64) (taken uint64, ok bool) {
	limit := m.limit.Load()
	bytes = min(bytes, limit/4)
	for {
		used := m.used.Load()
		if used+bytes > limit/8*eighths {
			return 0, false
		}
		if m.used.CompareAndSwap(used, used+bytes) {
			return bytes, true
		}
	}
}

func (m *callMemory) give(bytes uint64) { m.used.Add(-bytes) }

// CallMemory returns the bytes that are reserved for calls in progress other than waits and watches, and the number of
// requests that were rejected for lack of that memory.
func (w *Waits) CallMemory() (bytes, rejections uint64) {
	if w == nil {
		return 0, 0
	}
	return w.inProgress.used.Load(), w.inProgress.rejections.Load()
}

// noMemory counts a rejection and returns its error. Clients retry [sema.ErrOverloaded] at the same node, so only the
// leader returns it. Any other node sends them on, because it may be cut off from a cluster that works.
func (d *Dispatcher) noMemory() error {
	d.cfg.Waits.inProgress.rejections.Add(1)
	cause := sema.ErrOverloaded
	if d.cfg.Leaders != nil {
		done, cancel := context.WithCancel(context.Background())
		cancel()
		leader, _ := d.cfg.Leaders.AwaitLeader(done, sema.Leader{}) // zero if there is none now
		if leader.ID != d.cfg.NodeID {
			cause = &sema.NotLeaderError{Leader: leader}
		}
	}
	return fmt.Errorf("node %s has no memory for more requests in progress: %w", d.cfg.NodeID, cause)
}

// requestBytes returns the memory for a request of this caller that has a goroutine.
func (c *Caller) requestBytes() uint64 {
	bytes := uint64(CallBytes)
	if c.origin.Exclusive {
		bytes = ExclusiveCallBytes
	}
	if size := c.origin.RequestBytes; size > SmallRequestBytes {
		bytes += requestCopies * (size - SmallRequestBytes)
	}
	return bytes
}

// reservation is the context of the calls that [Caller.Reserve] covers.
type reservation struct {
	context.Context
	released atomic.Bool
}

type reservationKey struct{}

func (r *reservation) Value(key any) any {
	if key == (reservationKey{}) {
		return r
	}
	return r.Context.Value(key)
}

// isReserved reports whether a reservation covers the calls with this context.
func isReserved(ctx context.Context) bool {
	r, ok := ctx.Value(reservationKey{}).(*reservation)
	return ok && !r.released.Load()
}

// Reserve reserves the memory for one request, plus extraBytes. Each call reserves its own memory, so an adapter needs
// Reserve only if a request also waits outside of the dispatcher, for example between two tries. Until release is called,
// the reservation covers the calls with the returned context, and a further Reserve with that context does nothing. If
// the memory is used up, the error matches [sema.ErrOverloaded] or [sema.ErrNotLeader].
//
// Reserve reserves nothing for an unauthenticated caller. The denial of such a caller is delayed, so it could otherwise
// use up the budget.
func (c *Caller) Reserve(ctx context.Context, priority wire.Priority, extraBytes uint64) (_ context.Context, release func(), err error) {
	waits := c.d.cfg.Waits
	unauthenticated := c.d.cfg.Access != nil && c.Identity() == ""
	if waits == nil || priority == wire.PriorityImmediate || unauthenticated || isReserved(ctx) {
		return ctx, func() {}, nil
	}
	var taken uint64
	var ok bool
	if priority == wire.PriorityFollowUp { // new requests are rejected in its place
		taken = ExclusiveCallBytes
		waits.inProgress.used.Add(taken)
	} else if taken, ok = waits.inProgress.take(c.requestBytes()+extraBytes, budgetEighths[priority]); !ok {
		return nil, nil, c.d.noMemory()
	}
	r := &reservation{Context: ctx}
	return r, func() {
		r.released.Store(true)
		waits.inProgress.give(taken)
	}, nil
}

// reserveCall is [request.reserve] for a call that is about to get a goroutine.
func (r *request) reserveCall(ctx context.Context, call *wire.Call) error {
	if call.Method == wire.MethodWait {
		return nil // see [request.wait]
	}
	bytes := argumentBytes(call)
	if call.Line > 0 { // see [remote.Do]
		bytes += forwardedStreamBytes
	}
	return r.reserve(ctx, bytes)
}

// reserve reserves the memory for an authorized request that has a goroutine, plus extraBytes, until the request ends.
func (r *request) reserve(ctx context.Context, extraBytes uint64) error {
	if r.caller.d.cfg.Waits == nil || r.priority == wire.PriorityImmediate {
		return nil
	}
	bytes := extraBytes
	if !isReserved(ctx) {
		bytes += r.caller.requestBytes()
	}
	if bytes > 0 && !r.take(bytes, budgetEighths[r.priority]) {
		return r.caller.d.noMemory()
	}
	return nil
}

// reserveStarted is like reserve for a call without a goroutine. It reports whether the call fits.
func (r *request) reserveStarted(call *wire.Call) bool {
	if r.caller.d.cfg.Waits == nil || r.priority == wire.PriorityImmediate {
		return true
	}
	return r.take(startedCallBytes+argumentBytes(call), budgetEighths[r.priority]+1)
}

func (r *request) take(bytes, eighths uint64) (ok bool) {
	r.reserved, ok = r.caller.d.cfg.Waits.inProgress.take(bytes, eighths)
	return ok
}

// release gives back what the request has reserved, if anything.
func (r *request) release() {
	if r.reserved > 0 {
		r.caller.d.cfg.Waits.inProgress.give(r.reserved)
		r.reserved = 0
	}
}

// argumentBytes returns the additional memory for the names of a multi-lock or a Swap.
func argumentBytes(call *wire.Call) uint64 {
	bytes := namesBytes(call.Terms)
	if call.Steps != nil {
		for _, step := range *call.Steps {
			bytes += partBytes + 2*uint64(len(step.Name)+len(step.Owner))
		}
	}
	return bytes
}
