package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport/semav1"
)

// Variables, for tests to lower.
var (
	// maxOpen bounds the calls of one exchange that have no answer, or whose answer the
	// client has not read. Beyond it nothing more is read from the client. Calls that wait in
	// line do not count, because the next message may have the release that they wait for.
	maxOpen = 16_384
	// maxWaits bounds the calls that wait in line. Beyond it the answer is sema.ErrFull.
	maxWaits = 4 * maxOpen
)

// maxTickets bounds the tickets that such calls ask for. An answer with a thousand of them is as
// large as a thousand other answers.
const maxTickets = 64 * MaxPageSize

// serverStream is the node's end of an exchange: a gRPC stream that carries the calls of many
// callers.
//
// Its goroutines: the handler's own, which reads; one that writes; and one for each call that may
// block, because it waits in line or another node has to be asked. All other calls are answered by
// the goroutine that decides them, see [Starter].
type serverStream struct {
	h       *handler
	starter Starter     // nil: the backend is none
	waiter  WaitStarter // likewise
	ctx     context.Context
	caller  *caller       // nil: everything is allowed
	wake    chan struct{} // holds one token: there may be something to send
	room    chan struct{} // holds one token: there may be room for more calls
	wg      sync.WaitGroup

	forwarder string // the member that opened the stream; empty for a client

	mu         sync.Mutex
	open       map[uint64]*serverCall // by id; those without an answer
	waiting    int                    // how many of open wait in line
	tickets    int                    // that the calls of open, answered and sending ask for
	answered   []*serverCall          // and not sent
	sending    int                    // calls whose answers are being sent
	moved      []*serverCall          // whose place in line has to be told
	halfClosed bool                   // the client sends no more calls

	received time.Time // when the message came that is being read; of the goroutine that reads
}

// serverCall is one call of a [serverStream], whose mu guards what follows Started and id.
type serverCall struct {
	Started
	id          uint64
	stream      *serverStream
	cancel      context.CancelFunc // nil: the call has no goroutine
	canceled    bool               // nobody wants the answer
	place       *sema.Place        // the latest that was not sent; nil: none
	placeQueued bool               // the call is in moved
	received    time.Time

	reserved bool // memory, in the node's Waits, for waiting without a goroutine
	wait     waitState
}

// Exchange implements semav1.SemaServer.
func (h *handler) Exchange(stream grpc.BidiStreamingServer[semav1.ExchangeRequest, semav1.ExchangeResponse]) error {
	ctx, cancel := context.WithCancel(stream.Context())
	s := &serverStream{h: h, ctx: ctx, caller: callerOf(ctx), wake: make(chan struct{}, 1), room: make(chan struct{}, 1), open: map[uint64]*serverCall{}}
	s.forwarder = h.forwarder(ctx)
	s.starter, _ = h.backend.(Starter)
	s.waiter, _ = h.backend.(WaitStarter)
	defer s.watchWaits()()
	h.calls.addStream(s)
	defer h.calls.removeStream(s)
	sent := make(chan error, 1)
	go func() {
		err := s.send(stream)
		cancel() // so that receive does not go on waiting for room
		sent <- err
	}()
	err := s.receive(stream)
	if err == nil {
		s.halfClose()
		err = <-sent // nil: all calls are answered
		s.cancelAll()
	} else {
		cancel()
		s.cancelAll()
		<-sent
	}
	s.dropAnswers()
	s.wg.Wait()
	return err
}

// receive reads calls and starts them, until the client half-closes the stream.
func (s *serverStream) receive(stream grpc.ServerStream) error {
	var message Undecoded
	for {
		if err := stream.RecvMsg(&message); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		s.received = time.Now()
		var refused error // of the first call that breaks the protocol; later ones are not started
		err := wire.ReadCalls(message, func(m *wire.CallMessage) {
			if refused == nil {
				refused = s.start(m)
			}
		})
		if refused != nil {
			return refused
		}
		if err != nil {
			return status.Errorf(codes.InvalidArgument, "cannot decode ExchangeRequest: %v", err)
		}
		if s.caller != nil { // a client whose calls were refused is slowed down: what it sends next is read later
			s.caller.delayAnswer(s.ctx)
		}
	}
}

// add adds a call to those that are open. It waits while there are too many.
func (s *serverStream) add(call *serverCall) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	tickets := call.tickets()
	for len(s.open)-s.waiting+len(s.answered)+s.sending >= maxOpen || tickets > 0 && s.tickets+tickets > maxTickets {
		s.mu.Unlock()
		select {
		case <-s.room:
		case <-s.ctx.Done():
		}
		s.mu.Lock()
		if err := s.ctx.Err(); err != nil {
			return status.FromContextError(err).Err()
		}
	}
	if _, twice := s.open[call.id]; twice {
		return status.Errorf(codes.InvalidArgument, "duplicate call ID %d", call.id)
	}
	s.open[call.id] = call
	s.tickets += tickets
	if call.Method == MethodWait {
		if s.waiting++; call.Err == nil {
			call.Err = s.mayWait(call.Retry)
		}
	}
	return nil
}

// mayWait returns an error if too many calls wait in line. The new one is counted already. mu is
// held.
func (s *serverStream) mayWait(retry bool) error {
	switch {
	case s.h.fromNodes, s.waiting <= maxWaits, retry && s.waiting <= maxWaits+maxWaits/4:
		return nil
	case retry: // it may have a place in line already, which "full" would deny
		return sema.ErrOverloaded
	}
	return &sema.FullError{Of: fmt.Sprintf("the connection has %d waiting requests", maxWaits),
		Advice: "reduce the number of waiters, or use an additional client"}
}

// tickets returns how many tickets the answer may have.
func (call *serverCall) tickets() int {
	if call.Method != MethodGet {
		return 0
	}
	return min(call.Line, MaxPageSize) // a request for more is refused
}

// start starts a call that came, or cancels the one that the message names.
func (s *serverStream) start(m *wire.CallMessage) error {
	if m.Cancel {
		s.cancelCall(m.ID)
		return nil
	}
	call := &serverCall{id: m.ID, stream: s, Started: Started{Call: m.Call}, received: s.received}
	call.By, call.Forwarder = call, s.forwarder
	call.continueTrace(s.h.tracing)
	if m.Within > 0 {
		call.Deadline = s.received.Add(m.Within)
	}
	if s.caller != nil {
		if err := s.caller.authorizeCall(&call.Call); err != nil {
			call.Err = err
		}
	}
	if call.Err == nil {
		call.Err = wire.ValidateAttempt(m.Attempt) // a malformed one would be lost when the call is passed on
	}
	if m.UnknownMethod {
		call.Err = status.Error(codes.Unimplemented, "this version does not support the requested method")
	}
	if err := s.add(call); err != nil {
		return err
	}
	switch {
	case call.Err != nil:
		call.Answered()
	case m.Method == MethodWait && s.startWait(call):
	case s.starter == nil || m.Method == MethodWait || !s.starter.Start(&call.Started):
		s.mu.Lock()
		defer s.mu.Unlock()
		s.run(call)
	}
	return nil
}

// Answered implements [Asker]. If it turns out that this node does not lead, the call is passed on,
// by a goroutine of its own.
func (call *serverCall) Answered() {
	s := call.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	call.stopWaiting()
	if _, elsewhere := isNotLeader(call.Err); elsewhere && call.cancel == nil && !call.canceled && s.ctx.Err() == nil {
		call.Answer = Answer{}
		s.run(call)
		return
	}
	delete(s.open, call.id)
	if call.Method == MethodWait {
		s.waiting--
	}
	if !call.canceled {
		s.answered = append(s.answered, call)
	} else {
		s.tickets -= call.tickets()
		s.countCanceled(call)
	}
	signal(s.wake) // also without an answer to send: send ends after the last call, and makes room
}

// run carries out a call in a goroutine of its own, which may block. mu is held.
func (s *serverStream) run(call *serverCall) {
	ctx, cancel := s.ctx, context.CancelFunc(nil)
	if call.Deadline.IsZero() {
		ctx, cancel = context.WithCancel(ctx)
	} else {
		ctx, cancel = context.WithDeadline(ctx, call.Deadline)
	}
	call.cancel = cancel
	s.wg.Go(func() {
		defer cancel()
		hint := new(leaderHint)
		by := metadata.ValueFromIncomingContext(ctx, ForwardedKey)
		ctx := inProcess(ctx, hint)
		if len(by) > 0 { // it was passed on already, and must not be again
			ctx = metadata.NewIncomingContext(ctx, metadata.MD{ForwardedKey: by})
		}
		if call.Account != nil {
			ctx = withCallerAccount(ctx, call.Account)
		}
		if call.Span != nil {
			ctx = trace.ContextWithSpan(ctx, call.Span)
		}
		if call.Method == MethodWait {
			call.Info, call.Err = s.wait(ctx, call)
		} else {
			call.Answer = call.Unary(ctx, s.h.inProcess, nil)
		}
		call.Leader = hint.leader()
		call.Answered()
	})
}

// wait carries out a Wait in the same way as one that has a gRPC stream of its own.
func (s *serverStream) wait(ctx context.Context, call *serverCall) (info sema.Info, err error) {
	err = s.h.wait(ctx, wire.WaitToWire(&call.Call), func(resp *semav1.WaitResponse) error {
		if resp.GetInfo() != nil {
			info = InfoFromWire(resp.GetInfo())
			return nil
		}
		s.queuePlace(call, sema.Place{Position: int(resp.GetPosition()), Holder: InfoFromWire(resp.GetHolder())})
		return nil
	})
	return info, err
}

// queuePlace has a place in line sent to the client. It replaces an older one that was not sent
// yet.
func (s *serverStream) queuePlace(call *serverCall, p sema.Place) {
	s.mu.Lock()
	defer s.mu.Unlock()
	call.place = &p
	if !call.placeQueued {
		call.placeQueued = true
		s.moved = append(s.moved, call)
	}
	signal(s.wake)
}

// cancelCall ends the call with this id, if it is open: its caller has gone.
func (s *serverStream) cancelCall(id uint64) {
	s.mu.Lock()
	call := s.open[id]
	if call == nil {
		s.mu.Unlock()
		return
	}
	call.canceled = true
	cancel := call.cancel
	s.mu.Unlock()
	s.cancel(call, cancel)
}

func (s *serverStream) cancel(call *serverCall, cancel context.CancelFunc) {
	if cancel != nil {
		cancel()
	} else if call.Handle != nil && call.Method == MethodWait {
		s.waiter.EndWait(&call.Started, call.cancelCause())
	} else if call.Handle != nil {
		s.starter.Abandon(&call.Started)
	}
}

// cancelAll ends all calls: the client has gone.
func (s *serverStream) cancelAll() {
	s.mu.Lock()
	left := make([]*serverCall, 0, len(s.open))
	for _, call := range s.open {
		if call.canceled = true; call.cancel == nil { // the others end with the context of the stream
			left = append(left, call)
		}
	}
	s.mu.Unlock()
	for _, call := range left {
		s.cancel(call, nil)
	}
}

// dropAnswers counts the calls whose answers were not sent as canceled. All others are canceled
// already, so no more answers are added.
func (s *serverStream) dropAnswers() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, call := range s.answered {
		s.countCanceled(call)
	}
	s.answered = nil
}

// countCanceled counts a call whose answer nobody wants.
func (s *serverStream) countCanceled(call *serverCall) {
	s.h.calls.countEnd(call, context.Canceled, s.h.calls.now())
	if call.Span != nil {
		EndCall(call.Span, context.Canceled)
	}
}

// halfClose notes that the client sends no more calls.
func (s *serverStream) halfClose() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.halfClosed = true
	signal(s.wake)
}

// signal wakes the goroutine that waits for the channel, or lets it pass when it comes.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
