package rpcclient

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/rpcclient/nodeconn"
	"github.com/semanode/sema/internal/lib/failpoint"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/wire"
)

const (
	// maxBatch limits the number of calls in one message. wire.FullMessage limits its size.
	maxBatch = 1000
	// minSweep is the minimum interval between two sweeps, because each scans all open calls.
	minSweep = 5 * time.Millisecond
	// gatherMore is the number of new calls that make it worthwhile to yield again before sending.
	gatherMore = 4
	// congested is the number of open calls from which renewals and releases use a second gRPC stream. It is well
	// below the number at which a node stops reading a stream.
	congested = 4096
)

// Stream multiplexes concurrent calls to one node over a single gRPC stream, the Exchange method.
// Calls that are made at the same time are batched into one message, but a call is never delayed to
// wait for others.
//
// The first call opens the stream, and the next call reopens it if it breaks. A Stream runs one
// sending and one receiving goroutine, and one that probes the node if it is behind an HTTP proxy. A caller
// that has the stream to itself sends its own call, which saves two goroutine switches.
//
// A gRPC stream delivers in order. While thousands of calls are open, renewals and releases therefore use a second
// one, so that they do not wait behind acquires that the node has not read yet.
type Stream struct {
	conn     grpc.ClientConnInterface
	nodeConn *Conn // conn, if it is a *Conn, which monitors the node while calls are pending
	forwards bool  // its calls are those that a follower forwards
	life     context.Context
	end      context.CancelFunc
	wg       sync.WaitGroup
	idle     sync.Pool // unused *pendingCall values; per Stream, because their channels may belong to a synctest bubble

	mu      sync.Mutex
	current *clientStream // nil if no gRPC stream is open
	express *clientStream // the second stream, or nil
}

// NewStream returns a Stream that uses conn. The Stream does not close conn.
func NewStream(conn grpc.ClientConnInterface) *Stream { return newStream(context.Background(), conn) }

func newStream(ctx context.Context, conn grpc.ClientConnInterface) *Stream {
	s := &Stream{conn: conn, idle: sync.Pool{New: func() any { return &pendingCall{changed: make(chan struct{}, 1)} }}}
	s.forwards = ctx.Value(forwardedKey{}) != nil
	s.life, s.end = context.WithCancel(ctx)
	if s.nodeConn, _ = conn.(*Conn); s.nodeConn != nil {
		nodeconn.Watch(s.nodeConn.Conn, s.pending)
	}
	return s
}

// pending is a [nodeconn.PendingFunc].
func (s *Stream) pending() (calls int, started uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, cs := range [...]*clientStream{s.current, s.express} {
		if cs != nil {
			calls += len(cs.open)
			started += cs.lastID
		}
	}
	return calls, started
}

// Close cancels pending calls and waits for the Stream's goroutines to exit. It is idempotent.
func (s *Stream) Close() {
	s.mu.Lock() // ensures that no call opens a gRPC stream after this
	s.end()
	s.mu.Unlock()
	s.wg.Wait()
}

// clientStream is one gRPC stream of a [Stream]. The Stream's mu guards queue and all later fields.
type clientStream struct {
	stream *Stream
	ctx    context.Context
	cancel context.CancelFunc
	wake   chan struct{} // capacity 1; signals that there is something to send

	callers wakeup.Pacer // only the receiving goroutine uses it

	// sendMu serializes sending. It is locked before the Stream's mu, except by TryLock.
	sendMu  sync.Mutex
	rpc     grpc.ClientStream // set before anything is sent
	message []byte            // encoding buffer

	queue       []*pendingCall          // not sent yet
	doneInQueue int                     // number of calls in queue that are done
	open        map[uint64]*pendingCall // calls that are not done, by ID
	canceled    []uint64                // IDs of canceled calls that must be reported to the node
	lastID      uint64
	loneID      uint64 // ID of the only call in the last message, or 0 if it had none or several
	flushed     bool   // the node has responded to loneID, so gRPC has written all messages
	responded   bool   // the node has sent at least one message
	draining    bool   // the node accepts no more calls on this stream
	liveness    liveness
	sweeper     *time.Timer
	sweepAt     time.Time
}

// pendingCall is a call whose caller has not received the response yet.
type pendingCall struct {
	call      *wire.Call
	id        uint64
	deadline  time.Time     // zero if there is none
	changed   chan struct{} // capacity 1; signals that done or place has changed
	sent      bool          // the call may have left this process
	done      bool          // the call has a response or has failed
	abandoned bool          // the caller has stopped waiting
	place     *sema.Place   // the latest queue position not yet reported to the caller, or nil
}

// Do makes a call and stores the response in c. c.Err is a gRPC status. If sent is false, the call
// never left this process and had no effect. If within is not zero, it limits the time until the
// response. For a Wait, Do calls onPosition on the calling goroutine, as [wire.LockAPI.Wait] does.
func (s *Stream) Do(ctx context.Context, c *wire.Call, within time.Duration, onPosition func(sema.Place)) (sent bool) {
	var deadline time.Time
	if within > 0 {
		deadline = time.Now().Add(within)
	}
	return s.DoUntil(ctx, c, deadline, onPosition)
}

// DoUntil is like [Stream.Do], but takes a deadline instead of a duration. This saves a clock read
// for callers that already have the current time.
func (s *Stream) DoUntil(ctx context.Context, c *wire.Call, deadline time.Time, onPosition func(sema.Place)) (sent bool) {
	if err := ctx.Err(); err != nil {
		c.Err = status.FromContextError(err).Err()
		return false
	}
	if err := wire.CheckEncodable(c); err != nil {
		c.Err = wire.ErrorToStatus(err)
		return false
	}
	p := s.idle.Get().(*pendingCall)
	p.call = c
	p.deadline = deadline
	if d, ok := ctx.Deadline(); ok && (deadline.IsZero() || d.Before(deadline)) {
		p.deadline = d
	}
	cs, direct, err := s.enqueue(p)
	if err != nil {
		c.Err = err
		return false
	}
	if direct {
		cs.sendDirect()
	}
	for {
		select {
		case <-p.changed:
			if c.Method != wire.MethodWait && p.sent { // the call is done, and no other goroutine refers to p
				*p = pendingCall{changed: p.changed}
				s.idle.Put(p)
				return true
			}
		case <-ctx.Done():
			if sent, done := cs.abandon(p); !done {
				c.Err = status.FromContextError(ctx.Err()).Err()
				return sent
			}
			return p.sent
		}
		if c.Method != wire.MethodWait {
			return p.sent
		}
		place, done := cs.progress(p)
		if done {
			return p.sent
		}
		if place != nil && onPosition != nil {
			onPosition(*place)
		}
	}
}

// enqueue adds a call to the send queue, and opens a gRPC stream if necessary. If direct is true,
// the caller must call sendDirect. Otherwise the sending goroutine sends the call.
func (s *Stream) enqueue(p *pendingCall) (cs *clientStream, direct bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.life.Err() != nil {
		return nil, false, status.Error(codes.Canceled, "the connection is closing")
	}
	cs = s.streamFor(p.call)
	cs.lastID++
	p.id = cs.lastID
	cs.open[p.id] = p
	cs.queue = append(cs.queue, p)
	cs.liveness.callStarted()
	if p.endsBySweep() {
		cs.scheduleSweep(p.deadline)
	}
	if s.nodeConn != nil {
		nodeconn.Check(s.nodeConn.Conn)
	}
	if cs.claimDirect() {
		return cs, true, nil
	}
	wakeup.Signal(cs.wake)
	return cs, false, nil
}

// streamFor returns the gRPC stream for a call, and opens it if necessary. s.mu must be held.
func (s *Stream) streamFor(c *wire.Call) *clientStream {
	slot := &s.current
	if s.current != nil && len(s.current.open) >= congested && keepsOrFrees(c) && !failpoint.On(failpoint.OneLane) {
		slot = &s.express
	}
	if *slot == nil {
		cs := &clientStream{stream: s, wake: make(chan struct{}, 1), open: map[uint64]*pendingCall{}}
		cs.ctx, cs.cancel = context.WithCancel(s.life)
		s.wg.Go(cs.run)
		*slot = cs
	}
	return *slot
}

// keepsOrFrees reports whether a call renews or releases a lock whose token it has.
func keepsOrFrees(c *wire.Call) bool {
	if c.Steps != nil {
		return slices.ContainsFunc(*c.Steps, func(s wire.SwapStep) bool { return s.Action == wire.SwapSetTTL || s.Action == wire.SwapEnd })
	}
	return c.Token != 0 && (c.Method == wire.MethodTouch || c.Method == wire.MethodRelease)
}

// abandon records that the caller of p has stopped waiting. done is true if the response had already
// arrived.
func (cs *clientStream) abandon(p *pendingCall) (sent, done bool) {
	cs.stream.mu.Lock()
	defer cs.stream.mu.Unlock()
	if !p.done {
		cs.remove(p)
	}
	return p.sent, p.done && !p.abandoned
}

// remove ends a call without a response. If the call was sent, it queues a cancellation for the node.
// The Stream's mu must be held.
func (cs *clientStream) remove(p *pendingCall) {
	p.abandoned = true
	p.done = true
	delete(cs.open, p.id)
	if p.sent {
		cs.canceled = append(cs.canceled, p.id)
		wakeup.Signal(cs.wake)
		return
	}
	// The queue does not drain while the node is not reading, so compact it to keep finished calls from
	// piling up.
	if cs.doneInQueue++; cs.doneInQueue > maxBatch && cs.doneInQueue > len(cs.queue)/2 {
		cs.queue = slices.DeleteFunc(cs.queue, func(p *pendingCall) bool { return p.done })
		cs.doneInQueue = 0
	}
}

// progress returns the latest queue position of a Wait if it has changed, and whether the call is done.
func (cs *clientStream) progress(p *pendingCall) (place *sema.Place, done bool) {
	cs.stream.mu.Lock()
	defer cs.stream.mu.Unlock()
	place = p.place
	p.place = nil
	return place, p.done
}

// endsBySweep reports whether a sweep enforces the call's deadline, which saves a timer per call. Waits
// rely on their contexts instead: there may be thousands with different deadlines, and each would need
// its own sweep.
func (p *pendingCall) endsBySweep() bool {
	return !p.deadline.IsZero() && p.call.Method != wire.MethodWait
}

// scheduleSweep ensures that a sweep runs no later than deadline. The Stream's mu must be held.
func (cs *clientStream) scheduleSweep(deadline time.Time) {
	switch {
	case cs.sweeper == nil:
		cs.sweeper = time.AfterFunc(time.Until(deadline), cs.sweep)
	case cs.sweepAt.IsZero() || deadline.Before(cs.sweepAt):
		cs.sweeper.Reset(time.Until(deadline))
	default:
		return
	}
	cs.sweepAt = deadline
}

// sweep fails the calls whose deadline has passed. It scans all open calls, so it runs only at the
// deadline of a call, which may have completed since.
func (cs *clientStream) sweep() {
	cs.stream.mu.Lock()
	defer cs.stream.mu.Unlock()
	now := time.Now()
	var next time.Time
	for _, p := range cs.open {
		switch {
		case !p.endsBySweep():
		case !p.deadline.After(now):
			p.call.Err = status.Error(codes.DeadlineExceeded, "timed out waiting for a response")
			cs.remove(p)
			p.abandoned = false // the caller is still waiting and receives this error
			wakeup.Signal(p.changed)
		case next.IsZero() || p.deadline.Before(next):
			next = p.deadline
		}
	}
	cs.sweepAt = time.Time{}
	if soonest := now.Add(minSweep); !next.IsZero() && next.Before(soonest) {
		next = soonest
	}
	if !next.IsZero() {
		cs.scheduleSweep(next)
	}
}
