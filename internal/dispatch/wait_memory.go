package dispatch

import (
	"fmt"
	"sync"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/nesting"
)

// Waits limits the memory that waiting calls use on a node. All Servers and Locals of the node
// share one Waits. A nil Waits has no limit.
type Waits struct {
	node  string
	limit uint64 // bytes

	mu    sync.Mutex
	calls uint64
	bytes uint64
}

// The resident memory that a node needs for each waiting call.
const (
	StartedBytes       = 4 << 10  // without a goroutine
	WaitBytes          = 16 << 10 // with a goroutine
	ExclusiveWaitBytes = 52 << 10 // with its own connection, as over HTTP

	// The additional memory for a forwarded call.
	ForwardedBytes       = 1 << 10  // on the shared stream
	forwardedStreamBytes = 24 << 10 // on its own stream
)

// partBytes is the memory for one further name of a waiting multi-lock, apart from its text.
const partBytes = 128

// namesBytes returns the additional memory that a waiting multi-lock needs. The text of each name is kept
// twice: in the request and in its decoded form.
func namesBytes(t *sema.Terms) (bytes uint64) {
	if t == nil {
		return 0
	}
	for p := range t.Also.All() {
		bytes += partBytes + 2*uint64(len(p.Name))
	}
	return bytes
}

// underBytes returns the additional memory that a nested waiter needs.
func underBytes(under *nesting.List) uint64 {
	return uint64(len(under.Locks())*partBytes + 2*under.Bytes())
}

// NewWaits returns a Waits for the given node ID, with a limit in bytes.
func NewWaits(node string, limit uint64) *Waits { return &Waits{node: node, limit: limit} }

// Bound changes the limit. Calls that are already waiting are not affected.
func (w *Waits) Bound(limit uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.limit = limit
}

// Read returns the current and the maximum number of waiting calls. It estimates the maximum from
// the average memory use of the current calls.
func (w *Waits) Read() (now, limit uint64) {
	if w == nil {
		return 0, 0
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.calls == 0 {
		return 0, w.limit / StartedBytes
	}
	return w.calls, w.limit / (w.bytes / w.calls)
}

// reserve reserves memory for a call that is about to wait, or returns sema.ErrFull. A retry may
// already be queued, so its limit is a quarter higher. Beyond that, it gets sema.ErrOverloaded, and
// keeps its queue position while it retries.
func (w *Waits) reserve(bytes uint64, retry bool) error { return w.take(1, bytes, retry) }

// release undoes reserve.
func (w *Waits) release(bytes uint64) { w.give(1, bytes) }

// reserveForwarded and releaseForwarded do the same for the additional memory that a call needs
// when it is forwarded.
func (w *Waits) reserveForwarded(bytes uint64, retry bool) error { return w.take(0, bytes, retry) }
func (w *Waits) releaseForwarded(bytes uint64)                   { w.give(0, bytes) }

func (w *Waits) take(calls, bytes uint64, retry bool) error {
	if w == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	limit := w.limit
	if retry {
		limit += limit / 4
	}
	switch {
	case w.bytes+bytes <= limit:
		w.calls += calls
		w.bytes += bytes
		return nil
	case retry:
		return fmt.Errorf("%w: %d requests are waiting on node %s, which has no memory for more", sema.ErrOverloaded, w.calls, w.node)
	}
	return &sema.FullError{Of: "memory for waiters on node " + w.node, Used: w.bytes, Most: w.limit,
		Advice: "reduce the number of waiters, give the node more memory or, if it is a follower, use another node"}
}

func (w *Waits) give(calls, bytes uint64) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.calls -= calls
	w.bytes -= bytes
}
