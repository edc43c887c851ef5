package caller

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/client/rpcclient/nodeconn"
	"github.com/semanode/sema/internal/core/apierror"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// kind describes whether a call changes state, and whether it may block.
type kind int

const (
	readCall    kind = iota
	writeCall        // changes state and returns promptly
	renewCall        // a writeCall that keeps a lock
	releaseCall      // a writeCall that frees a lock or undoes an acquire
	waitCall         // changes state and may block in the queue
)

// calls is a pool of Call values. A Call must not be used after it has been returned to the pool.
var calls = sync.Pool{New: func() any { return new(wire.Call) }}

func newCall(c wire.Call) *wire.Call {
	call := calls.Get().(*wire.Call)
	*call = c
	return call
}

// A tryFunc sends a request to one node, once. maybeApplied is true if an earlier try may have been
// applied. It returns the leader's address if n forwarded the request, and whether the request may have
// left this process.
type tryFunc func(ctx context.Context, n *node, maybeApplied bool) (leader string, sent bool, err error)

// invoke calls try until it gets a final response or ctx is done. maybeApplied reports whether an
// earlier try may have been applied without a response, which changes the meaning of errors such as
// "not held".
func (c *Caller) invoke(ctx context.Context, kind kind, try tryFunc) (maybeApplied bool, err error) {
	t := c.newRetryState(kind)
	for {
		if err := ctx.Err(); err != nil {
			return t.maybeApplied, t.finalError(apierror.FromContext(ctx))
		}
		n, newRound, err := t.next(c.nodes.pick)
		if err != nil {
			return t.maybeApplied, t.finalError(err)
		}
		if newRound {
			t.tried = nil
		}
		if kind == waitCall {
			t.began = time.Now()
		}
		leader, sent, err := t.tryEndpoint(ctx, n, try)
		if err == nil {
			t.responded()
			t.avoidRejecting(n)
			c.nodes.succeeded(n, leader)
			return t.maybeApplied, nil
		}
		again, err := t.handleFailure(ctx, n, err, sent)
		if err != nil {
			return t.maybeApplied, err
		}
		if err := t.finalRejection(); err != nil {
			if kind == releaseCall && !c.nodes.local {
				err = t.repeatRelease(ctx, try)
			}
			return t.maybeApplied, err
		}
		if !again {
			t.backOff(ctx)
		}
	}
}

// do makes a call that the multiplexed stream supports, with retries. It stores the response in call.
func (c *Caller) do(ctx context.Context, kind kind, call *wire.Call, onPosition func(sema.Place)) (maybeApplied bool, err error) {
	isRetry := call.Retry
	ctx, span := c.startSpan(ctx, call.Method.FullName())
	if span != nil {
		call.Trace = wire.TraceOf(ctx)
		span.SetAttributes(lockAttribute(call.Name))
		defer func() { wire.EndCall(span, tracedError(ctx, kind, err)) }()
	}
	return c.invoke(ctx, kind, func(ctx context.Context, n *node, maybeApplied bool) (leader string, sent bool, err error) {
		call.Retry = isRetry || maybeApplied
		if kind == waitCall {
			sent, err = c.sendWait(ctx, n, call, onPosition)
			return call.Leader, sent, err
		}
		began := time.Now()
		sent = c.send(ctx, n, kind, call, nil)
		if call.Err == nil {
			leader = call.Leader
		} else {
			err = wire.ErrorFromStatus(call.Err)
		}
		if n.conn != nil && (err == nil || errors.Is(err, sema.ErrOverloaded)) {
			c.observe(n, call, time.Since(began))
		}
		return leader, sent, err
	})
}

// observe updates the estimates of the cluster's load with the time until a response.
func (c *Caller) observe(n *node, call *wire.Call, took time.Duration) {
	nodeconn.Responded(n.conn.Conn, took)
	if call.Err == nil && call.Method == wire.MethodAcquire && call.Info.Status == sema.Acquired {
		c.nodes.slowCalls.ObserveGrant(took)
	} else {
		c.nodes.slowCalls.Observe(took)
	}
}

// sendWait is like send for a Wait call. If ctx expires after the node has reported a queue position,
// it returns a queuedError, because "no response" would be misleading.
func (c *Caller) sendWait(ctx context.Context, n *node, call *wire.Call, onPosition func(sema.Place)) (sent bool, err error) {
	queued := false
	deadlocked := false
	if call.Retry { // it may be queued already, and gets no initial position
		n.addWaiters(1)
	}
	sent = c.send(ctx, n, waitCall, call, func(p sema.Place) {
		if !queued && !call.Retry {
			n.addWaiters(1)
		}
		queued = true
		deadlocked = p.Deadlock != nil
		onPosition(p)
	})
	if queued || call.Retry {
		n.addWaiters(-1)
	}
	call.Positions = call.Positions || deadlocked // a retry needs a new position in case the deadlock has ended
	if call.Err == nil {
		return sent, nil
	}
	call.Leader = ""
	err = wire.ErrorFromStatus(call.Err)
	if queued && expired(ctx) {
		err = &queuedError{err}
	}
	return sent, err
}

// send sends a call to one node over the multiplexed stream, or as a separate gRPC call if the node has
// no stream.
func (c *Caller) send(ctx context.Context, n *node, kind kind, call *wire.Call, onPosition func(sema.Place)) (sent bool) {
	if n.stream != nil {
		if n.check.outdated() {
			limited, done := c.tryContext(ctx, n, readCall)
			call.Answer = wire.Answer{Err: n.check.await(limited)}
			done()
			if call.Err != nil {
				return false
			}
		}
		var deadline time.Time
		if kind != waitCall {
			now := time.Now()
			deadline = now.Add(c.timeLimit(ctx, n, now))
		}
		sent = n.stream.DoUntil(ctx, call, deadline, onPosition)
		n.discardIfWrong(verify(call))
		return sent
	}
	rpc := func(ctx context.Context, sc semav1.SemaClient, opts ...grpc.CallOption) error {
		if call.Method == wire.MethodSwap {
			call.Answer = call.UnarySwap(ctx, n.client, opts...)
		} else {
			call.Answer = call.Unary(ctx, sc, onPosition, opts...)
		}
		return verify(call)
	}
	leader, sent, _ := c.call(ctx, n, kind, rpc)
	call.Leader = leader
	return sent
}

// unary makes a call that the multiplexed stream does not support, with retries.
func unary[Req, Resp any](ctx context.Context, c *Caller, kind kind, m *Req,
	rpc func(semav1.SemaClient, context.Context, *Req, ...grpc.CallOption) (*Resp, error)) (resp *Resp, maybeApplied bool, err error) {

	if c.tracer != nil {
		var span trace.Span
		if ctx, span = c.startSpan(ctx, wire.MethodOf(m)); span != nil {
			defer func() { wire.EndCall(span, err) }()
		}
	}
	maybeApplied, err = c.invoke(ctx, kind, func(ctx context.Context, n *node, _ bool) (leader string, sent bool, err error) {
		return c.call(ctx, n, kind, func(ctx context.Context, sc semav1.SemaClient, opts ...grpc.CallOption) (err error) {
			resp, err = rpc(sc, ctx, m, opts...)
			return err
		})
	})
	return resp, maybeApplied, err
}

// callService makes a call, with retries, to a service other than Sema. It returns [sema.ErrUpgrading] if the node
// does not have the method.
func callService[Req, Resp any](ctx context.Context, c *Caller, kind kind, m *Req,
	rpc func(rpcclient.Services, context.Context, *Req, ...grpc.CallOption) (*Resp, error)) (resp *Resp, maybeApplied bool, err error) {

	maybeApplied, err = c.invoke(ctx, kind, func(ctx context.Context, n *node, _ bool) (leader string, sent bool, err error) {
		leader, sent, err = c.call(ctx, n, kind, func(ctx context.Context, _ semav1.SemaClient, opts ...grpc.CallOption) (err error) {
			resp, err = rpc(n.client, ctx, m, opts...)
			return err
		})
		if wire.NodeLacksMethod(err) { // the node has changed nothing
			err = wire.MissingMethodError(n.addr)
		}
		return leader, sent, err
	})
	return resp, maybeApplied, err
}

// call makes one try as a separate gRPC call, or as a direct call to an in-process node.
func (c *Caller) call(ctx context.Context, n *node, kind kind, rpc rpcFunc) (leader string, sent bool, err error) {
	ctx, done := c.tryContext(ctx, n, kind)
	defer done()
	return c.callUnlimited(ctx, n, kind, rpc)
}

// An rpcFunc calls one gRPC method.
type rpcFunc func(context.Context, semav1.SemaClient, ...grpc.CallOption) error

// callUnlimited is like call, but without the timeout of a try.
func (c *Caller) callUnlimited(ctx context.Context, n *node, kind kind, rpc rpcFunc) (leader string, sent bool, err error) {
	if c.tracer != nil {
		ctx = wire.WithTraceparent(ctx)
	}
	ctx, watched := rpcclient.WatchSent(ctx)
	var header metadata.MD
	var opts []grpc.CallOption
	if kind != waitCall { // a Wait stream may still be writing the request
		opts = append(opts, grpc.Header(&header))
	}
	if err := rpc(ctx, n.client, opts...); err != nil {
		n.discardIfWrong(err)
		return "", watched.Maybe() || n.conn == nil, wire.ErrorFromStatus(err)
	}
	if values := header[wire.LeaderKey]; len(values) > 0 {
		leader = values[0]
	}
	return leader, true, nil
}

// tryContext returns the context for one try. It has a timeout unless the call is a Wait. For an
// in-process node it is also canceled by Close, because there is no connection whose closing would end
// the call.
func (c *Caller) tryContext(ctx context.Context, n *node, kind kind) (_ context.Context, done func()) {
	var cancel context.CancelFunc
	if kind == waitCall {
		ctx, cancel = context.WithCancel(ctx)
	} else {
		ctx, cancel = context.WithTimeout(ctx, c.timeLimit(ctx, n, time.Now()))
	}
	if n.conn != nil {
		return ctx, cancel
	}
	stop := context.AfterFunc(c.life, cancel)
	return ctx, func() { stop(); cancel() }
}

// timeLimit returns the timeout for a try that starts now. It allows for the load of n, unless that is nil, and leaves
// half of the remaining time of ctx for other nodes.
func (c *Caller) timeLimit(ctx context.Context, n *node, now time.Time) time.Duration {
	limit := c.tryTimeout + n.backlog()
	deadline, ok := ctx.Deadline()
	if !ok {
		return limit
	}
	return min(limit, max(retry.MinTryTimeout, deadline.Sub(now)/2))
}
