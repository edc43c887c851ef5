package dispatch

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// The frequent commands are represented as a [wire.Call], which a follower forwards in batches. This
// file runs them on the caller's goroutine, and async.go runs them asynchronously.

// Do executes a call and stores its response in it. If call.Err is already set, because the call is
// malformed, the call is authorized and counted but not executed. For a Wait, onPosition is called
// as for [wire.Backend.Wait].
func (c *Caller) Do(ctx context.Context, call *wire.Call, onPosition func(sema.Place)) {
	ctx, release := c.bind(ctx)
	defer release()
	r := new(request)
	ctx = r.begin(ctx, c, commandOf(call.Method), time.Now())
	if r.admit(call) {
		r.execute(ctx, call, onPosition)
	}
	deadline, _ := ctx.Deadline()
	r.finish(call, recorded(ctx, call.Err), deadline)
	r.beforeResponse(ctx)
}

// Acquire implements [wire.Backend].
func (c *Caller) Acquire(ctx context.Context, req wire.AcquireRequest) (sema.Info, error) {
	call := req.Call(wire.MethodAcquire)
	c.Do(ctx, &call, nil)
	return call.Info, call.Err
}

// Wait implements [wire.Backend]. It also ends, with an unknown outcome, if the leader changes, the
// node stops, or the caller loses its permission.
func (c *Caller) Wait(ctx context.Context, req wire.AcquireRequest, onPosition func(sema.Place)) (sema.Info, error) {
	call := req.Call(wire.MethodWait)
	c.Do(ctx, &call, onPosition)
	return call.Info, call.Err
}

// Touch implements [wire.Backend].
func (c *Caller) Touch(ctx context.Context, req wire.TouchRequest) (sema.Info, error) {
	call := wire.Call{Method: wire.MethodTouch, Name: req.Name, Token: req.Token, Attempt: req.Attempt}
	c.Do(ctx, &call, nil)
	return call.Info, call.Err
}

// Release implements [wire.Backend].
func (c *Caller) Release(ctx context.Context, req wire.ReleaseRequest) (released bool, err error) {
	call := wire.Call{Method: wire.MethodRelease, Name: req.Name, Token: req.Token, Attempt: req.Attempt}
	c.Do(ctx, &call, nil)
	return call.Released, call.Err
}

var errUnknownMethod = status.Error(codes.Unimplemented, "this version does not support the requested method")

// admit authorizes a call and sets its account and forwarder. If it returns false, call.Err is the
// response.
func (r *request) admit(call *wire.Call) bool {
	c := r.caller
	if c.d.cfg.FromNodes && call.Account != nil {
		r.account = call.Account
	}
	cancelsAttempt := call.Method == wire.MethodRelease && call.Token == 0 && call.Attempt.Seq != 0
	err := r.authorize(target{name: call.Name, attempt: &call.Attempt, byToken: r.command.essential && !cancelsAttempt})
	call.Account, call.Forwarder = r.account, c.origin.Forwarder
	switch {
	case err != nil:
		call.Err = err
	case r.command == cmdExchange:
		call.Err = errUnknownMethod
	}
	return call.Err == nil
}

// execute runs an admitted call on this node or the leader, and blocks until it has a response.
func (r *request) execute(ctx context.Context, call *wire.Call, onPosition func(sema.Place)) {
	var err error
	if call.Method == wire.MethodWait {
		err = r.wait(ctx, call, onPosition)
	} else {
		err = r.route(ctx, func(ctx context.Context, n node) error { return n.Do(ctx, call, nil) })
	}
	switch {
	case err != nil:
		call.Answer = wire.Answer{Err: err}
	case r.leader != nil:
		call.Leader = r.leader.GRPCAddr
	}
}

// finish redacts a call's response, and ends the request with the given result. deadline is the
// caller's, or zero.
func (r *request) finish(call *wire.Call, result error, deadline time.Time) {
	acquires := call.Method == wire.MethodAcquire || call.Method == wire.MethodWait
	if acquires {
		r.caller.redact(call.Name, &call.Info)
	}
	switch {
	case acquires && result == nil:
		r.caller.d.cfg.Calls.countAcquire(call.Info.Status)
	case call.Method == wire.MethodWait && !deadline.IsZero():
		result = waitResult(result, time.Until(deadline))
	}
	r.end(result)
}

// waitResult returns the result to record for a wait that failed with the given time left. A wait
// that times out is no error, but its call can end in several ways: with an unknown outcome, with a
// disconnect, or because another call has already canceled its attempt.
func waitResult(err error, left time.Duration) error {
	interrupted := errors.Is(err, sema.ErrOutcomeUnknown) || errors.Is(err, sema.ErrAttemptFinished) ||
		errors.Is(err, context.Canceled) || status.Code(err) == codes.Canceled
	if interrupted && left <= deadlineSlack {
		return context.DeadlineExceeded
	}
	return err
}
