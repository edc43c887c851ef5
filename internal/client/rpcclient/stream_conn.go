package rpcclient

import (
	"runtime"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// exchangeDesc describes the method to gRPC.
var exchangeDesc = grpc.StreamDesc{StreamName: "Exchange", ClientStreams: true, ServerStreams: true}

// run opens the gRPC stream, and sends and receives until it breaks.
func (cs *clientStream) run() {
	defer cs.cancel()
	st, err := cs.stream.conn.NewStream(cs.ctx, &exchangeDesc, semav1.Sema_Exchange_FullMethodName, grpc.ForceCodecV2(wire.Codec))
	if err != nil {
		cs.fail(err)
		return
	}
	_ = st.Context() // disables gRPC's transparent retries, which would hold a lock that senders need
	cs.rpc = st
	if cs.stream.mayBeProxied() {
		cs.stream.wg.Go(cs.monitor)
	}
	received := make(chan struct{})
	go func() {
		defer close(received)
		cs.fail(cs.receive(st))
		cs.cancel() // stops send
	}()
	cs.send()
	<-received
}

// send sends queued calls until the stream breaks or the node accepts no more calls.
func (cs *clientStream) send() {
	for {
		select {
		case <-cs.wake:
		case <-cs.ctx.Done():
			return
		}
		cs.gather()
		if !cs.sendQueue() {
			return
		}
	}
}

// sendQueue sends messages until the queue is empty, and reports whether the stream can send more.
// It blocks while the node does not read.
func (cs *clientStream) sendQueue() (open bool) {
	cs.sendMu.Lock()
	defer cs.sendMu.Unlock()
	for {
		more, last, err := cs.sendMessage()
		switch {
		case err != nil:
			return false // receive returns the reason
		case last:
			_ = cs.rpc.CloseSend() // never fails
			return false
		case !more:
			return true
		}
	}
}

// claimDirect reports whether the caller that just queued a call may send it on its own goroutine,
// and if so locks sendMu. The Stream's mu must be held.
//
// The call must be the only open one, as the previous call was, so that concurrent callers still
// share messages. The send must not block, because SendMsg ignores the caller's context. gRPC blocks
// only while earlier messages of the stream are unwritten; other implementations of
// [grpc.ClientConnInterface] make no such guarantee.
func (cs *clientStream) claimDirect() bool {
	return cs.flushed && len(cs.open) == 1 && cs.stream.nodeConn != nil && cs.sendMu.TryLock()
}

// sendDirect sends one message after a successful claimDirect, and unlocks sendMu.
func (cs *clientStream) sendDirect() {
	defer cs.sendMu.Unlock()
	// Anything else that is left to send has woken the sending goroutine, and receive reports errors.
	_, _, _ = cs.sendMessage()
}

// sendMessage sends the next message, if there is one. more and last are as for nextMessage. sendMu
// must be held.
func (cs *clientStream) sendMessage() (more, last bool, err error) {
	cs.message, more, last = cs.nextMessage(cs.message[:0])
	if len(cs.message) > 0 {
		err = cs.rpc.SendMsg(wire.Encoded(cs.message))
	}
	return more, last, err
}

// gather yields to goroutines that are about to make calls, so that their calls share a message. It
// repeats while each round adds enough calls. A lone call is not delayed.
func (cs *clientStream) gather() {
	for seen := 0; ; {
		runtime.Gosched()
		cs.stream.mu.Lock()
		n := len(cs.queue)
		cs.stream.mu.Unlock()
		if n-seen < gatherMore || n >= maxBatch {
			return
		}
		seen = n
	}
}

// nextMessage moves queued cancellations and calls into message, which must be empty. more is true
// if some did not fit, and last is true if no message may follow.
func (cs *clientStream) nextMessage(message []byte) (_ []byte, more, last bool) {
	cs.stream.mu.Lock()
	defer cs.stream.mu.Unlock()
	if cs.liveness.probeDue {
		cs.liveness.probeDue = false
		message = wire.AppendProbe(message)
	}
	n := 0
	for ; n < len(cs.canceled) && len(message) < wire.FullMessage; n++ {
		message = wire.AppendCancel(message, cs.canceled[n])
	}
	cs.canceled = slices.Delete(cs.canceled, 0, n)
	now := time.Now()
	n = 0
	for ; n < min(len(cs.queue), maxBatch) && len(message) < wire.FullMessage; n++ {
		p := cs.queue[n]
		if p.done {
			cs.doneInQueue = max(0, cs.doneInQueue-1)
			continue
		}
		p.sent = true
		message = wire.AppendCall(message, p.id, p.call, remaining(now, p.deadline))
	}
	if len(message) > 0 {
		cs.loneID = 0
		cs.flushed = false
		if n == 1 {
			cs.loneID = cs.queue[0].id
		}
	}
	cs.queue = slices.Delete(cs.queue, 0, n)
	more = len(cs.queue)+len(cs.canceled) > 0
	return message, more, cs.draining && !more
}

// remaining returns the time until deadline as the protocol encodes it, where zero means no limit.
func remaining(now, deadline time.Time) time.Duration {
	if deadline.IsZero() {
		return 0
	}
	return max(time.Microsecond, deadline.Sub(now))
}

// receive delivers responses until the stream breaks, and returns the reason.
func (cs *clientStream) receive(st grpc.ClientStream) error {
	var message wire.Undecoded
	var answers []wire.AnswerMessage
	var woken []*pendingCall
	for first := true; ; first = false {
		if err := st.RecvMsg(&message); err != nil {
			return err
		}
		if first && cs.stream.mayBeProxied() {
			cs.readHeader(st)
		}
		var draining bool
		var err error
		if answers, draining, err = wire.ReadAnswers(answers[:0], message); err != nil {
			return status.Errorf(codes.Internal, "cannot decode ExchangeResponse: %v", err)
		}
		woken = cs.assign(answers, draining, woken[:0])
		// Wake the callers only after assign has released the mutex, which the first would need for its next call.
		cs.wakeCallers(woken)
		clear(answers)
		clear(woken)
	}
}

// wakeCallers signals that calls have changed. A follower does that in turns, because the callers share its scheduler with Raft.
func (cs *clientStream) wakeCallers(calls []*pendingCall) {
	for _, p := range calls {
		if cs.stream.forwards {
			cs.callers.Next()
		}
		wakeup.Signal(p.changed)
	}
}

// assign stores each response in its call, and appends the calls to woken.
func (cs *clientStream) assign(answers []wire.AnswerMessage, draining bool, woken []*pendingCall) []*pendingCall {
	cs.stream.mu.Lock()
	defer cs.stream.mu.Unlock()
	cs.responded = true
	cs.liveness.heardAtID = cs.lastID
	cs.liveness.silence = 0
	for i := range answers {
		m := &answers[i]
		p := cs.open[m.ID]
		if p == nil {
			continue // a probe, or a call that was abandoned
		}
		if m.ID == cs.loneID {
			cs.flushed = true
		}
		if m.Queued && p.call.Method == wire.MethodWait {
			p.place = m.Place
			fillName(&p.place.Holder, p.call.Name)
		} else {
			if m.Err == nil && m.Method != p.call.Method {
				m.Err = status.Errorf(codes.Internal, "response is for a different method (number %d)", m.Method)
			}
			delete(cs.open, m.ID)
			p.call.Answer = m.Answer
			p.done = true
			fillName(&p.call.Info, p.call.Name)
		}
		woken = append(woken, p)
	}
	if draining {
		cs.draining = true
		cs.retire()
		wakeup.Signal(cs.wake)
	}
	return woken
}

// fillName restores the lock's name, which a response omits if it equals the requested name.
func fillName(info *sema.Info, requested string) {
	if info.Name == "" && info.Status != 0 {
		info.Name = requested
	}
}

// retire makes the next call open a new gRPC stream. The Stream's mu must be held.
func (cs *clientStream) retire() {
	switch s := cs.stream; cs {
	case s.current:
		s.current = nil
	case s.express:
		s.express = nil
	}
}

// fail ends all open calls after the stream broke with err. The stream's status code does not apply to
// individual calls, so fail keeps a code that implies a rejection only if the stream itself was
// rejected.
func (cs *clientStream) fail(err error) {
	cs.stream.mu.Lock()
	defer cs.stream.mu.Unlock()
	switch code := status.Code(err); {
	case code == codes.Unavailable, code == codes.Canceled:
	case wire.Refuses(code) && !cs.responded:
	default: // includes io.EOF, if the node closed the stream
		err = status.Errorf(codes.Unavailable, "multiplexed stream closed: %v", err)
	}
	cs.retire()
	if cs.sweeper != nil {
		cs.sweeper.Stop()
	}
	for id, p := range cs.open {
		delete(cs.open, id)
		p.call.Err = err
		p.done = true
		wakeup.Signal(p.changed)
	}
	cs.queue = nil
	cs.canceled = nil
}
