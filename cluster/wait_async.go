package cluster

import (
	"context"
	"errors"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/transport"
)

var _ transport.WaitStarter = backend{}

// StartWait implements [transport.WaitStarter]. It is Wait for a call that has no goroutine. Whoever has news for the
// call, such as the grant or the end of its connection, answers it directly, and holds waiters.mu so that it gets one
// answer only.
func (b backend) StartWait(s *transport.Started) bool {
	l := b.leader.Load()
	if l == nil {
		return false
	}
	req := s.AcquireRequest()
	c := acquireCommand(&req, true)
	err := req.ValidateWait()
	if err == nil && (l.shortageFor(&c) != nil || l.atLimit(c.Account)) {
		return false // Wait does these rare cases, in a goroutine
	}
	if err == nil {
		call := &waitCall{id: attemptID(s.Attempt), wantsPlaces: s.Positions, forwarder: s.Forwarder, started: s}
		p := newAsyncProposal(s, c)
		p.onAnswer = func(r fsm.Result, err error) { l.waiters.asyncAcquireDecided(call, r, err) }
		call.queued = p
		s.Handle = asyncWait{l, call}
		if err = l.waiters.register(s.Name, call); err == nil {
			if err := l.enqueue(p); err != nil {
				p.onAnswer(fsm.Result{}, err)
			}
			return true
		}
	}
	s.Err = err
	s.By.Answered()
	return true
}

// asyncWait is how the transport refers to a call that waits without a goroutine.
type asyncWait struct {
	leader *leader
	call   *waitCall
}

// EndWait implements [transport.WaitStarter].
func (b backend) EndWait(s *transport.Started, cause error) {
	if w, ok := s.Handle.(asyncWait); ok {
		w.leader.waiters.endAsync(w.call, cause)
	}
}

// asyncAcquireDecided handles the state machine's answer to the acquire of a call without a goroutine. Either the
// call now has a place in line, or it is answered.
func (ws *waiters) asyncAcquireDecided(call *waitCall, r fsm.Result, err error) {
	ws.acquireDecided(call.id, r, err)
	if err == nil {
		err = r.Err
	}
	ws.mu.Lock()
	call.queued = nil
	gone := call.callerGone
	if err == nil && r.Ticket != 0 && gone == nil && ws.isCurrent(call) {
		call.inLine = true
		if !call.started.Retry { // a new ticket is the last in line
			call.position = r.Info.Waiting
			call.tellPlace(sema.Place{Position: r.Info.Waiting, Holder: r.Info})
		}
		ws.mu.Unlock()
		return
	}
	ws.mu.Unlock()
	info := r.Info
	switch {
	case gone != nil:
		ws.leave(call, errors.Is(gone, context.DeadlineExceeded))
		if err == nil {
			err = &sema.OutcomeUnknownError{Cause: gone}
		}
	case errors.Is(err, sema.ErrInvalid):
		ws.forget(call)
	case err != nil:
		ws.leave(call, errors.Is(err, sema.ErrAttemptFinished) || errors.Is(err, context.DeadlineExceeded))
	default:
		if err = ws.finish(call); err == nil && info.Status == sema.OwnedBySomeoneElse { // see [backend.Wait]
			err = sema.ErrAttemptFinished
		}
	}
	if err != nil {
		info = sema.Info{}
	}
	call.started.Info, call.started.Err = info, err
	call.started.By.Answered()
}

// endAsync ends a call without a goroutine whose caller has gone, or whose time is up.
func (ws *waiters) endAsync(call *waitCall, cause error) {
	ws.mu.Lock()
	if p := call.queued; p != nil { // its acquire is on its way, and asyncAcquireDecided will answer the call
		call.callerGone = cause
		ws.mu.Unlock()
		p.refuse(cause)
		return
	}
	defer ws.mu.Unlock()
	if ws.isCurrent(call) {
		ws.leaveLocked(call, errors.Is(cause, context.DeadlineExceeded))
		call.answerWith(waitAnswer{err: &sema.OutcomeUnknownError{Cause: cause}})
	}
}

// isCurrent reports whether the attempt still belongs to this call, and not to a later one. ws.mu is held.
func (ws *waiters) isCurrent(call *waitCall) bool {
	w := ws.byAttempt[call.id]
	return w != nil && w.call == call
}

// endAll ends the calls in line that have no goroutine, when this node ceases to lead. The others notice that by
// themselves.
func (ws *waiters) endAll(cause error) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, w := range ws.byAttempt {
		if w.call != nil && w.call.inLine {
			ws.detach(w).answerWith(waitAnswer{err: &sema.OutcomeUnknownError{Cause: cause}})
		}
	}
}
