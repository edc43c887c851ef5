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
	"github.com/semanode/sema/internal/rpcclient/nodeconn"
	"github.com/semanode/sema/internal/wire"
)

const (
	// maxBatch bounds the calls in one message, as wire.FullMessage does its bytes.
	maxBatch = 1000
	// minSweep is the least time between two sweeps, as each looks at all open calls.
	minSweep = 5 * time.Millisecond
	// gatherMore is how many calls must have joined the queue to make waiting for more worth it.
	gatherMore = 4
)

// Stream multiplexes concurrent calls to one node over a single gRPC stream, the Exchange method.
// Calls that are made at the same time are batched into one message, but a call is never delayed to
// wait for others.
//
// The first call opens the stream, and the next call reopens it if it breaks. A Stream runs one
// sending and one receiving goroutine. A caller that has the stream to itself sends its own call,
// which saves two goroutine switches.
type Stream struct {
	conn     grpc.ClientConnInterface
	nodeConn *Conn // conn, if it is a Conn: it is told when answers are awaited
	life     context.Context
	end      context.CancelFunc
	wg       sync.WaitGroup
	idle     sync.Pool // of *pendingCall; not shared by Streams, as a channel may belong to a synctest bubble

	mu      sync.Mutex
	current *clientStream // nil: none is open
}

// NewStream returns a Stream that uses conn. The Stream does not close conn.
func NewStream(conn grpc.ClientConnInterface) *Stream { return newStream(context.Background(), conn) }

func newStream(ctx context.Context, conn grpc.ClientConnInterface) *Stream {
	s := &Stream{conn: conn, idle: sync.Pool{New: func() any { return &pendingCall{changed: make(chan struct{}, 1)} }}}
	s.life, s.end = context.WithCancel(ctx)
	if s.nodeConn, _ = conn.(*Conn); s.nodeConn != nil {
		nodeconn.Watch(s.nodeConn.Conn, s.awaited)
	}
	return s
}

// awaited is a [nodeconn.Awaited].
func (s *Stream) awaited() (calls int, begun uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == nil {
		return 0, 0
	}
	return len(s.current.open), s.current.lastID
}

// Close cancels pending calls and waits for the Stream's goroutines to exit. It is idempotent.
func (s *Stream) Close() {
	s.mu.Lock() // from here on no call opens a gRPC stream
	s.end()
	s.mu.Unlock()
	s.wg.Wait()
}

// clientStream is one gRPC stream of a [Stream], whose mu guards the fields from queue on.
type clientStream struct {
	stream *Stream
	ctx    context.Context
	cancel context.CancelFunc
	wake   chan struct{} // holds one token: there is something to send

	// sendMu serializes sending. It is locked before the Stream's mu, except by TryLock.
	sendMu  sync.Mutex
	rpc     grpc.ClientStream // set before anything is sent
	message []byte            // encoding buffer

	queue       []*pendingCall          // not sent yet
	doneInQueue int                     // how many of queue are done
	open        map[uint64]*pendingCall // by id; those that are not done
	canceled    []uint64                // ids of calls that the node has to be told of
	lastID      uint64
	loneID      uint64 // ID of the only call in the last message, or 0 if it had none or several
	flushed     bool   // the node has responded to loneID, so gRPC has written all messages
	answered    bool   // the node has sent something
	draining    bool   // the node takes no more calls
	sweeper     *time.Timer
	sweepAt     time.Time
}

// pendingCall is a call that has no answer, or whose caller has not seen it yet.
type pendingCall struct {
	call      *wire.Call
	id        uint64
	deadline  time.Time     // zero: none
	changed   chan struct{} // holds one token: done or place has changed
	sent      bool          // it may have left this process
	done      bool          // it is answered, or has failed
	abandoned bool          // the caller does not wait any more
	place     *sema.Place   // the latest that the caller was not told; nil: none
}

// Do makes a call and stores the response in c. c.Err is a gRPC status. If sent is false, the call
// never left this process and had no effect. If within is not zero, it limits the time until the
// response. For a Wait, Do calls onPosition on the calling goroutine, as [Backend.Wait] does.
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
	p.call, p.deadline = c, deadline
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
			if c.Method != wire.MethodWait && p.sent { // it is answered, and nobody else refers to it
				*p = pendingCall{changed: p.changed}
				s.idle.Put(p)
				return true
			}
		case <-ctx.Done():
			if sent, over := cs.abandon(p); !over {
				c.Err = status.FromContextError(ctx.Err()).Err()
				return sent
			}
			return p.sent
		}
		if c.Method != wire.MethodWait {
			return p.sent
		}
		place, over := cs.progress(p)
		if over {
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
	if s.current == nil {
		s.current = s.newClientStream()
		s.wg.Go(s.current.run)
	}
	cs = s.current
	cs.lastID++
	p.id = cs.lastID
	cs.open[p.id] = p
	cs.queue = append(cs.queue, p)
	if p.endsBySweep() {
		cs.scheduleSweep(p.deadline)
	}
	if s.nodeConn != nil {
		nodeconn.Check(s.nodeConn.Conn)
	}
	if cs.claimDirect() {
		return cs, true, nil
	}
	signal(cs.wake)
	return cs, false, nil
}

func (s *Stream) newClientStream() *clientStream {
	cs := &clientStream{stream: s, wake: make(chan struct{}, 1), open: map[uint64]*pendingCall{}}
	cs.ctx, cs.cancel = context.WithCancel(s.life)
	return cs
}

// abandon notes that the caller of p has gone. over is true if the answer was there before.
func (cs *clientStream) abandon(p *pendingCall) (sent, over bool) {
	cs.stream.mu.Lock()
	defer cs.stream.mu.Unlock()
	if !p.done {
		cs.remove(p)
	}
	return p.sent, p.done && !p.abandoned
}

// remove ends a call without an answer, and has the node told if it may know of the call. The
// Stream's mu is held.
func (cs *clientStream) remove(p *pendingCall) {
	p.abandoned, p.done = true, true
	delete(cs.open, p.id)
	if p.sent {
		cs.canceled = append(cs.canceled, p.id)
		signal(cs.wake)
		return
	}
	// The queue gets no shorter while the node reads nothing, so ended calls must not pile up in
	// it.
	if cs.doneInQueue++; cs.doneInQueue > maxBatch && cs.doneInQueue > len(cs.queue)/2 {
		cs.queue = slices.DeleteFunc(cs.queue, func(p *pendingCall) bool { return p.done })
		cs.doneInQueue = 0
	}
}

// progress returns the latest place in line of a Wait, if it has changed, and whether the call is
// over.
func (cs *clientStream) progress(p *pendingCall) (place *sema.Place, over bool) {
	cs.stream.mu.Lock()
	defer cs.stream.mu.Unlock()
	place, p.place = p.place, nil
	return place, p.done
}

// endsBySweep reports whether a sweep ends the call at its deadline, which saves a timer for each.
// Waits end by their contexts: there may be thousands, each with another deadline, and as many
// sweeps.
func (p *pendingCall) endsBySweep() bool {
	return !p.deadline.IsZero() && p.call.Method != wire.MethodWait
}

// scheduleSweep makes sure that there is a sweep at this deadline. The Stream's mu is held.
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

// sweep ends the calls whose deadline has passed. It looks at all open calls, and runs only when
// the deadline of one of them has passed, or of one that is over by now.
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
			p.abandoned = false // the caller still waits, and this is its answer
			signal(p.changed)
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

// signal wakes the goroutine that waits for the channel, or lets it pass when it comes.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
