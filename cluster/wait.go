package cluster

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/transport"
)

var _ transport.WaitStarter = backend{}

// A Call is a Wait in progress at the leader. It needs no goroutine: whichever event ends the wait,
// such as the grant or a disconnection, completes the call while holding Registry.mu, so the call gets
// exactly one response.
type waitCall struct {
	request
	id             sema.Attempt // see attemptID
	wantsPositions bool         // the caller wants every change of its queue position
	forwarder      string       // the member that forwarded the call; empty if the client called this node
	// blocking is true if a goroutine waits for the response. The attempt then stays registered after a
	// grant until that goroutine calls [Registry.Finish], so the grant can be revoked if the goroutine
	// never returns it.
	blocking bool

	// The remaining fields are guarded by waiters.mu.
	state        waitState
	position     int        // the last queue position that was reported
	arrived      time.Time  // when a forwarded call was registered
	disconnected bool       // the call was ended because its forwarder is silent
	gone         error      // why the caller gave up, if it did so while the acquire was pending
	goneFinal    bool       // and whether it will not resume the attempt
	queueSpan    trace.Span // covers waitQueued if the call is traced
}

type waitState int8

const (
	waitPending   waitState = iota // the acquire is on its way through the log
	waitQueued                     // the attempt is in the lock's queue
	waitCompleted                  // the response is set; the transport may have reused the call
)

// start registers an admitted Wait and submits its acquire.
func (w *waitCall) start(l *leader, s *transport.Started, a *admission) {
	w.init(l, s, a)
	w.wait, w.id = w, attemptID(s.Attempt)
	w.wantsPositions, w.forwarder = s.Positions, s.Forwarder
	if l.waiters.register(s.Name, w) {
		w.submit()
	}
}

// waitRejection returns the error for a Wait whose acquire was decided without a grant, or nil if the result itself
// is the response.
func (r *request) waitRejection(result *fsm.Result, err error) error {
	switch status := result.Info.Status; {
	case err != nil, result.Err != nil, result.Ticket != 0, status == sema.Acquired:
		return nil
	case r.full != nil:
		return r.leader.refuseFull(r.full)
	case status == sema.OwnedBySomeoneElse: // another copy of the attempt recorded a rejection
		return sema.ErrAttemptFinished
	}
	return nil
}

// enterQueue records that the attempt is queued behind holder. waiters.mu must be held.
func (w *waitCall) enterQueue(holder *sema.Info) {
	w.state = waitQueued
	if w.span != nil {
		w.queueSpan = w.leader.node.tracer.childSpan(w.span, "wait in line")
	}
	if !w.call.Retry { // a new waiter is the last in the queue
		w.reportPosition(sema.Place{Position: holder.Waiting, Holder: *holder})
	}
}

// reportPosition reports a queue position to the caller. waiters.mu must be held.
func (w *waitCall) reportPosition(p sema.Place) {
	w.position = p.Position
	if by, ok := w.call.By.(transport.PlaceAsker); ok {
		by.Placed(p)
	}
}

// respond completes the call. waiters.mu must be held.
func (w *waitCall) respond(info sema.Info, err error) {
	w.state = waitCompleted
	if w.queueSpan != nil {
		transport.EndSpan(w.queueSpan, err)
	}
	if w.call.Err = err; err == nil {
		w.call.Info = info
	}
	w.call.By.Answered()
}

// failIfQueued completes a queued call with err. A pending call is completed later, when its acquire is decided.
// waiters.mu must be held.
func (w *waitCall) failIfQueued(err error) {
	if w.state == waitQueued {
		w.respond(sema.Info{}, err)
	}
}

// StartWait implements [transport.WaitStarter].
func (b backend) StartWait(s *transport.Started) bool {
	return s.Method == transport.MethodWait && b.start(s)
}

// EndWait implements [transport.WaitStarter].
func (b backend) EndWait(s *transport.Started, cause error) {
	if w, ok := s.Handle.(*waitCall); ok {
		w.leader.waiters.end(w, cause, errors.Is(cause, context.DeadlineExceeded))
	}
}

// A blockingWait is a Wait for which a goroutine waits.
type blockingWait struct {
	transport.Started
	wait   waitCall
	done   chan struct{}   // closed when the call completes
	places chan sema.Place // holds the latest position; nil if the caller wants none
}

// Answered implements [transport.Asker].
func (c *blockingWait) Answered() { close(c.done) }

// Placed implements [transport.PlaceAsker]. Calls are serialized by waiters.mu, so the send never blocks.
func (c *blockingWait) Placed(p sema.Place) {
	if c.places == nil {
		return
	}
	select {
	case <-c.places:
	default:
	}
	c.places <- p
}

// Wait implements [transport.Backend].
func (b backend) Wait(ctx context.Context, req transport.AcquireRequest, onPlace func(sema.Place)) (sema.Info, error) {
	c := &blockingWait{done: make(chan struct{})}
	c.Call, c.By, c.wait.blocking = req.Call(transport.MethodWait), c, true
	if onPlace != nil {
		c.places = make(chan sema.Place, 1)
	} else {
		c.Positions = false
	}
	var a admission
	l := b.prepare(ctx, &c.Started, &a)
	if l == nil {
		return sema.Info{}, c.Err
	}
	c.wait.start(l, &c.Started, &a)
	panicked := true
	defer func() {
		if panicked { // in onPlace
			l.waiters.end(&c.wait, context.Canceled, false)
		}
	}()
	completed := c.await(ctx, onPlace)
	panicked = false
	if !completed {
		return sema.Info{}, c.abandon(ctx)
	}
	if c.Err == nil && c.Info.Status == sema.Acquired {
		if err := l.waiters.finish(&c.wait); err != nil {
			return sema.Info{}, err
		}
	}
	return c.Info, c.Err
}

// await reports queue positions until the call completes. It returns false if ctx ends first.
func (c *blockingWait) await(ctx context.Context, onPlace func(sema.Place)) bool {
	for {
		select {
		case place := <-c.places:
			onPlace(place)
		case <-c.done:
			if len(c.places) == 0 { // otherwise report that position first
				return true
			}
		case <-ctx.Done():
			return false
		}
	}
}

// abandon ends the wait because ctx has ended, and returns the error for the caller.
func (c *blockingWait) abandon(ctx context.Context) error {
	cause := context.Cause(ctx)
	if c.wait.leader.waiters.end(&c.wait, cause, errors.Is(ctx.Err(), context.DeadlineExceeded)) {
		return cause
	}
	return &sema.OutcomeUnknownError{Cause: cause}
}

// undo implements [waiters.ProposeFunc].
func (l *leader) undo(c fsm.Command, then func(fsm.Result, error)) bool {
	p := newProposal(c)
	p.onResult = then
	return l.enqueue(p) == nil
}

const (
	// queuePage is the number of waiters that are read from a queue at a time.
	queuePage = 1024
	// positionPeriod is the interval at which queue positions are reported.
	positionPeriod = time.Second
)

// watchQueues cancels the tickets and revokes the undelivered grants of disconnected waiters, and reports queue positions
// to the others. It runs until leadership ends.
func (l *leader) watchQueues() {
	ticker := time.NewTicker(clockTick)
	defer ticker.Stop()
	lastReport := time.Now()
	for {
		select {
		case <-l.ctx.Done():
			return
		case <-ticker.C:
		}
		l.node.overload.endIfOver(l.node)
		now := time.Now()
		if l.clock.mayExpire() {
			l.waiters.disconnectSilent()
			l.waiters.undoDeparted(now, l.undo)
			l.waiters.undoUnclaimed(now, l.node.machine, l.undo)
		}
		if now.Sub(lastReport) >= positionPeriod {
			lastReport = now
			for name, watching := range l.waiters.copyWatchedLines() {
				l.reportPositions(name, watching)
			}
		}
	}
}

// reportPositions reports the positions in one lock's queue. It stops reading the queue once it has found the given
// number of callers that want them.
func (l *leader) reportPositions(name string, watching int) {
	var after fsm.Place
	for more := true; more && watching > 0 && l.ctx.Err() == nil; {
		page := make([]fsm.Place, 0, queuePage)
		var holder sema.Info
		holder, after, more = l.node.machine.Line(name, after, queuePage, func(p fsm.Place) { page = append(page, p) })
		watching -= l.waiters.reportPositions(holder, page)
	}
}
