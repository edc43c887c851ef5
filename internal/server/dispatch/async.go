package dispatch

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// Async runs the concurrent calls of one connection. On the leader they need no goroutine each,
// because the backend completes them (see [wire.Backend.Start]). Only a call that must block, for example
// to be forwarded, gets a goroutine.
//
// One goroutine, usually the connection's reader, calls all methods of an Async.
type Async struct {
	caller  *Caller
	ctx     context.Context
	backend wire.Backend
	penalty time.Duration  // see Throttle
	running sync.WaitGroup // the goroutines of blocking calls
	unwatch []func()

	mu    sync.Mutex
	waits map[*Call]struct{} // the waits that have no goroutine
}

// Call is an asynchronous call. The adapter sets the request and, optionally, the deadline.
type Call struct {
	wire.Started
	request request
	async   *Async
	to      Receiver

	mu        sync.Mutex
	cancel    context.CancelFunc // set by run
	timer     *time.Timer        // ends a wait that has no goroutine at its deadline
	reserved  uint32             // the bytes of Waits that it has reserved
	canceled  bool
	completed bool
}

// Receiver receives the events of a [Call], on any goroutine. Its methods must not block.
type Receiver interface {
	// Queued reports a waiter's queue position.
	Queued(sema.Place)
	// Completed is called exactly once, when the call's Answer is set.
	Completed()
}

// Async returns an Async whose calls run until ctx is done. The adapter must close it.
func (c *Caller) Async(ctx context.Context) *Async {
	a := &Async{caller: c, ctx: ctx, backend: c.d.cfg.Backend}
	c.d.cfg.Calls.countStreams(1)
	stop := context.AfterFunc(c.d.stopping, a.endWaits)
	a.unwatch = append(a.unwatch, func() { stop() })
	if control := c.d.cfg.Access; control != nil {
		a.unwatch = append(a.unwatch, control.OnChange(a.endWaits))
	}
	return a
}

// Close waits for the goroutines of the calls. Every call must have completed or been canceled.
func (a *Async) Close() {
	a.running.Wait()
	for _, stop := range a.unwatch {
		stop()
	}
	a.caller.d.cfg.Calls.countStreams(-1)
}

// Throttle delays a connection whose recent calls exceeded a limit or were denied. The adapter calls
// it before it reads more calls.
func (a *Async) Throttle() {
	a.caller.delay(a.ctx, a.penalty)
	a.penalty = 0
}

// Start is like [Caller.Do], but does not block. received is when the call arrived.
func (a *Async) Start(call *Call, received time.Time, to Receiver) {
	call.async = a
	call.to = to
	call.By = call
	r := &call.request
	r.begin(wire.WithTrace(context.Background(), call.Trace), a.caller, commandOf(call.Method), received)
	call.Span = r.span
	admitted := r.admit(&call.Call)
	a.penalty = max(a.penalty, r.penalty)
	switch {
	case !admitted:
		call.Answered()
	case call.Method == wire.MethodWait && a.startWait(call):
	case call.Method != wire.MethodWait && a.startCall(call):
	default:
		call.mu.Lock()
		running := a.run(call)
		call.mu.Unlock()
		if !running {
			call.Answered()
		}
	}
}

// startCall starts a call other than a wait without a goroutine, and reports whether that was possible.
func (a *Async) startCall(call *Call) bool {
	return call.request.reserveStarted(&call.Call) && a.backend.Start(&call.Started)
}

// Cancel signals that the caller no longer needs the response. The call is still completed.
func (a *Async) Cancel(call *Call) {
	call.mu.Lock()
	call.canceled = true
	cancel := call.cancel
	completed := call.completed
	call.mu.Unlock()
	switch {
	case completed:
	case cancel != nil:
		cancel()
	case call.Method != wire.MethodWait:
		a.backend.Abandon(&call.Started)
	case !call.Deadline.IsZero() && time.Until(call.Deadline) <= deadlineSlack: // see untilDeadline
		a.backend.EndWait(&call.Started, context.DeadlineExceeded)
	default:
		a.backend.EndWait(&call.Started, context.Canceled)
	}
}

// run executes a call on its own goroutine. If the node has no memory for that, it sets call.Err and returns false.
// call.mu must be held.
func (a *Async) run(call *Call) bool {
	var ctx context.Context
	var cancel context.CancelFunc
	if call.Deadline.IsZero() {
		ctx, cancel = context.WithCancel(a.ctx)
	} else {
		ctx, cancel = context.WithDeadline(a.ctx, call.Deadline)
	}
	call.cancel = cancel
	call.request.release() // what startCall has reserved
	if call.Err = call.request.reserveCall(ctx, &call.Call); call.Err != nil {
		cancel()
		return false
	}
	a.running.Go(func() {
		defer cancel()
		call.request.execute(call.request.withSpan(ctx), &call.Call, call.to.Queued)
		call.Answered()
	})
	return true
}

// startWait starts a wait without a goroutine, and reports whether that was possible. A traced wait
// needs a goroutine for its spans.
func (a *Async) startWait(call *Call) bool {
	if call.Span != nil {
		return false
	}
	waits := a.caller.d.cfg.Waits
	bytes := StartedBytes + namesBytes(call.Terms) + underBytes(call.Under)
	if call.Err = a.caller.d.reserveWait(&call.Call, bytes, false); call.Err != nil {
		call.Answered()
		return true
	}
	call.reserved = uint32(bytes)
	if !a.backend.StartWait(&call.Started) {
		call.reserved = 0
		waits.release(bytes)
		return false
	}
	call.mu.Lock()
	waiting := call.reserved != 0 // otherwise the backend has already responded
	if waiting {
		a.track(call, true)
		if !call.Deadline.IsZero() {
			call.timer = time.AfterFunc(time.Until(call.Deadline), func() { a.backend.EndWait(&call.Started, context.DeadlineExceeded) })
		}
	}
	call.mu.Unlock()
	if waiting {
		a.endIfRevoked(call) // endWaits may have run before the call was tracked
	}
	return true
}

func (a *Async) track(call *Call, waiting bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !waiting {
		delete(a.waits, call)
		return
	}
	if a.waits == nil {
		a.waits = map[*Call]struct{}{}
	}
	a.waits[call] = struct{}{}
}

// endWaits runs when the node stops or the access rules change.
func (a *Async) endWaits() {
	a.mu.Lock()
	waits := slices.Collect(maps.Keys(a.waits))
	a.mu.Unlock()
	for _, call := range waits {
		a.endIfRevoked(call)
	}
}

// endIfRevoked ends a wait that has no goroutine in the same cases as [request.wait].
func (a *Async) endIfRevoked(call *Call) {
	if a.caller.d.stopping.Err() != nil || call.request.recheck(target{name: call.Name, terms: call.Terms}) != nil {
		a.backend.EndWait(&call.Started, context.Canceled)
	}
}

// Placed implements [wire.PlaceAsker].
func (call *Call) Placed(p sema.Place) {
	call.async.caller.redactPlace(&p)
	call.to.Queued(p)
}

// Answered implements [wire.Asker]. If the node turned out not to be the leader, the call is
// executed again on a goroutine, which forwards it.
func (call *Call) Answered() {
	a := call.async
	call.mu.Lock()
	if call.reserved != 0 {
		a.caller.d.cfg.Waits.release(uint64(call.reserved))
		call.reserved = 0
		a.track(call, false)
		if call.timer != nil {
			call.timer.Stop()
		}
	}
	if _, notLeader := isNotLeader(call.Err); notLeader && call.cancel == nil && !call.canceled && a.ctx.Err() == nil {
		call.Answer = wire.Answer{}
		if a.run(call) {
			call.mu.Unlock()
			return
		}
	}
	call.completed = true
	result := call.Err
	if call.canceled {
		result = context.Canceled
	}
	call.mu.Unlock()
	call.request.finish(&call.Call, result, call.Deadline)
	call.to.Completed()
}
