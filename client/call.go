package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/apierror"
	"github.com/semanode/sema/transport"
	"github.com/semanode/sema/transport/semav1"
)

const (
	// maxHops limits the number of consecutive redirects. Without it, two nodes that each report the
	// other as the leader would keep the client in a tight loop.
	maxHops = 3
	// minTryTimeout is the lower bound for the timeout that a try derives from its context.
	minTryTimeout = 100 * time.Millisecond
)

// caller sends calls to the cluster and retries them until it gets a response or the context is done.
// It implements [transport.Backend], as a node does.
type caller struct {
	nodes       *nodes
	tryTimeout  time.Duration
	backoffBase time.Duration
	backoffMax  time.Duration
	log         hclog.Logger
	tracer      trace.Tracer    // nil without tracing
	life        context.Context // canceled by Client.Close
}

// kind describes whether a call changes state, and whether it may block.
type kind int

const (
	readCall  kind = iota
	writeCall      // changes state and returns promptly
	waitCall       // changes state and may block in the queue
)

// retryState is the state of one call across all its tries.
type retryState struct {
	*caller
	kind         kind
	maybeApplied bool // an earlier try may have been applied, but its response was lost
	hops         int  // redirects followed since the last backoff
	backoff      time.Duration
	tried        []*node // nodes that failed in the current round through the endpoints
	lastErrors   []EndpointError

	rejections  int       // consecutive rejections by an intermediary; see countRejection
	lastUnknown *node     // the last node that returned "outcome unknown"
	began       time.Time // start of the current try; only set for a waitCall
}

func (c *caller) newRetryState(kind kind) *retryState {
	return &retryState{caller: c, kind: kind, backoff: c.backoffBase}
}

// A tryFunc sends a request to one node, once. maybeApplied is true if an earlier try may have been
// applied. It returns the leader's address if n forwarded the request, and whether the request may have
// left this process.
type tryFunc func(ctx context.Context, n *node, maybeApplied bool) (leader string, sent bool, err error)

// invoke calls try until it gets a final response or ctx is done. maybeApplied reports whether an
// earlier try may have been applied without a response, which changes the meaning of errors such as
// "not held".
func (c *caller) invoke(ctx context.Context, kind kind, try tryFunc) (maybeApplied bool, err error) {
	t := c.newRetryState(kind)
	for {
		if err := ctx.Err(); err != nil {
			return t.maybeApplied, t.finalError(apierror.FromContext(ctx))
		}
		n, newRound, err := c.nodes.pick(t.tried)
		if err != nil {
			return t.maybeApplied, t.finalError(err)
		}
		if newRound {
			t.tried = nil
		}
		if kind == waitCall {
			t.began = time.Now()
		}
		leader, sent, err := try(ctx, n, t.maybeApplied)
		if err == nil {
			c.nodes.succeeded(n, leader)
			return t.maybeApplied, nil
		}
		again, err := t.handleFailure(ctx, n, err, sent)
		if err != nil {
			return t.maybeApplied, err
		}
		if !again {
			t.backOff(ctx)
		}
	}
}

// do makes a call that the multiplexed stream supports, with retries. It stores the response in call.
func (c *caller) do(ctx context.Context, kind kind, call *transport.Call, onPosition func(sema.Place)) (maybeApplied bool, err error) {
	isRetry := call.Retry
	ctx, span := c.startSpan(ctx, call.Method.FullName())
	if span != nil {
		call.Trace = transport.TraceOf(ctx)
		defer func() { endSpan(span, err) }()
	}
	return c.invoke(ctx, kind, func(ctx context.Context, n *node, maybeApplied bool) (leader string, sent bool, err error) {
		call.Retry = isRetry || maybeApplied
		if kind == waitCall {
			sent, err = c.sendWait(ctx, n, call, onPosition)
			return call.Leader, sent, err
		}
		if sent = c.send(ctx, n, kind, call, nil); call.Err != nil {
			return "", sent, call.ExplainError(n.addr, transport.ErrorFromStatus(call.Err))
		}
		return call.Leader, sent, nil
	})
}

// sendWait is like send for a Wait call. If ctx expires after the node has reported a queue position,
// it returns a queuedError, because "no response" would be misleading.
func (c *caller) sendWait(ctx context.Context, n *node, call *transport.Call, onPosition func(sema.Place)) (sent bool, err error) {
	queued := false
	sent = c.send(ctx, n, waitCall, call, func(p sema.Place) {
		queued = true
		onPosition(p)
	})
	if call.Err == nil {
		return sent, nil
	}
	call.Leader = ""
	err = call.ExplainError(n.addr, transport.ErrorFromStatus(call.Err))
	if queued && expired(ctx) {
		err = &queuedError{err}
	}
	return sent, err
}

// send sends a call to one node over the multiplexed stream, or as a separate gRPC call if the node has
// no stream.
func (c *caller) send(ctx context.Context, n *node, kind kind, call *transport.Call, onPosition func(sema.Place)) (sent bool) {
	if n.stream != nil {
		var deadline time.Time
		if kind != waitCall {
			now := time.Now()
			deadline = now.Add(c.timeLimit(ctx, now))
		}
		return n.stream.DoUntil(ctx, call, deadline, onPosition)
	}
	rpc := func(ctx context.Context, sc semav1.SemaClient, opts ...grpc.CallOption) error {
		call.Answer = call.Unary(ctx, sc, onPosition, opts...)
		return call.Err
	}
	leader, sent, _ := c.call(ctx, n, kind, rpc)
	call.Leader = leader
	return sent
}

// unary makes a call that the multiplexed stream does not support, with retries.
func unary[Req, Resp any](ctx context.Context, c *caller, kind kind, m *Req,
	rpc func(semav1.SemaClient, context.Context, *Req, ...grpc.CallOption) (*Resp, error)) (resp *Resp, maybeApplied bool, err error) {

	if c.tracer != nil {
		var span trace.Span
		ctx, span = c.startSpan(ctx, transport.MethodOf(m))
		defer func() { endSpan(span, err) }()
	}
	maybeApplied, err = c.invoke(ctx, kind, func(ctx context.Context, n *node, _ bool) (leader string, sent bool, err error) {
		return c.call(ctx, n, kind, func(ctx context.Context, sc semav1.SemaClient, opts ...grpc.CallOption) (err error) {
			resp, err = rpc(sc, ctx, m, opts...)
			return err
		})
	})
	return resp, maybeApplied, err
}

// call makes one try as a separate gRPC call, or as a direct call to an in-process node.
func (c *caller) call(ctx context.Context, n *node, kind kind, rpc func(context.Context, semav1.SemaClient, ...grpc.CallOption) error) (leader string, sent bool, err error) {
	ctx, done := c.tryContext(ctx, n, kind)
	defer done()
	if c.tracer != nil {
		ctx = transport.WithTraceparent(ctx)
	}
	ctx, watched := transport.WatchSent(ctx)
	var header metadata.MD
	var opts []grpc.CallOption
	if kind != waitCall { // a Wait stream may still be writing the request
		opts = append(opts, grpc.Header(&header))
	}
	if err := rpc(ctx, n.client, opts...); err != nil {
		return "", watched.Maybe() || n.conn == nil, transport.ErrorFromStatus(err)
	}
	if values := header[transport.LeaderKey]; len(values) > 0 {
		leader = values[0]
	}
	return leader, true, nil
}

// tryContext returns the context for one try. It has a timeout unless the call is a Wait. For an
// in-process node it is also canceled by Close, because there is no connection whose closing would end
// the call.
func (c *caller) tryContext(ctx context.Context, n *node, kind kind) (_ context.Context, done func()) {
	var cancel context.CancelFunc
	if kind == waitCall {
		ctx, cancel = context.WithCancel(ctx)
	} else {
		ctx, cancel = context.WithTimeout(ctx, c.timeLimit(ctx, time.Now()))
	}
	if n.conn != nil {
		return ctx, cancel
	}
	stop := context.AfterFunc(c.life, cancel)
	return ctx, func() { stop(); cancel() }
}

// timeLimit returns the timeout for a try that starts now. It leaves half of the remaining time of ctx
// for other nodes.
func (c *caller) timeLimit(ctx context.Context, now time.Time) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return c.tryTimeout
	}
	return min(c.tryTimeout, max(minTryTimeout, deadline.Sub(now)/2))
}

// handleFailure processes a failed try. It returns either the call's final error, or whether to retry
// without a backoff.
func (t *retryState) handleFailure(ctx context.Context, n *node, err error, sent bool) (atOnce bool, final error) {
	action, applied := classify(err, sent)
	if action == finalResponse {
		return false, err
	}
	t.maybeApplied = t.maybeApplied || applied
	if errors.Is(err, sema.ErrClosed) && t.nodes.local { // there is no other node
		action = giveUp
	}
	if action == giveUp {
		if t.kind != readCall && t.maybeApplied {
			err = &sema.OutcomeUnknownError{Cause: err}
		} else if !apierror.Documented(err) {
			err = &NoLeaderError{Endpoints: t.lastErrors, Cause: err}
		}
		return false, err
	}
	t.record(ctx, n.addr, err)
	if t.tracer != nil {
		traceFailedTry(ctx, n, err)
	}
	t.log.Debug("try failed", "endpoint", n.addr, "sent", sent, "error", err)
	if t.countRejection(err) {
		return false, t.finalError(rejectionError(err))
	}
	if action == tryAnother && errors.Is(err, sema.ErrOutcomeUnknown) && t.lastUnknown != n {
		// The node is healthy but has just lost its leader. It will be among the first to learn of the
		// next one.
		t.lastUnknown, action = n, tryAgain
	}
	if action == tryAgain || expired(ctx) { // the node is not at fault
		return false, nil
	}
	t.tried = append(t.tried, n)
	var notLeader *sema.NotLeaderError
	if action != tryLeader || !errors.As(err, &notLeader) {
		t.nodes.failed(n, !sent, t.hangPenalty(ctx, err, sent))
		return false, nil
	}
	if !t.nodes.redirected(n, notLeader.Leader.GRPCAddr) || t.hops == maxHops {
		return false, nil
	}
	t.hops++
	return true, nil
}

// expired reports whether ctx is done or its deadline has passed. Nodes receive the deadline too, and
// may report that it has passed before the local timer fires.
func expired(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ctx.Err() != nil || ok && !time.Now().Before(deadline)
}

// hangPenalty returns how long to avoid a node that accepted a call but did not respond. It is five
// times the try's timeout, so that calls lose at most a fifth of their time to such a node.
func (t *retryState) hangPenalty(ctx context.Context, err error, sent bool) time.Duration {
	if !sent || status.Code(err) != codes.DeadlineExceeded && !errors.Is(err, context.DeadlineExceeded) {
		return 0
	}
	return 5 * t.timeLimit(ctx, time.Now())
}

// record stores a node's latest error for the call's final error. An error that follows the expiry of
// ctx does not replace an earlier, more informative one.
func (t *retryState) record(ctx context.Context, addr string, err error) {
	i := slices.IndexFunc(t.lastErrors, func(e EndpointError) bool { return e.Endpoint == addr })
	switch {
	case i < 0:
		t.lastErrors = append(t.lastErrors, EndpointError{Endpoint: addr, Err: err})
	case !expired(ctx):
		t.lastErrors[i].Err = err
	}
}

// backOff sleeps before the next try. The delay is random, so that clients that failed together do not
// retry together. It returns early if ctx is done or the client is closed.
func (t *retryState) backOff(ctx context.Context) {
	timer := time.NewTimer(rand.N(t.backoff + 1))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	case <-t.life.Done():
	}
	t.hops = 0
	t.backoff = min(2*t.backoff, t.backoffMax)
}

// finalError returns the error for a call that gives up without a response, for example because its
// context is done or the client was closed.
func (t *retryState) finalError(cause error) error {
	switch {
	case t.kind != readCall && t.maybeApplied:
		return &sema.OutcomeUnknownError{Cause: fmt.Errorf("%w; %s", cause, describeEndpoints(t.lastErrors))}
	case errors.Is(cause, sema.ErrClosed):
		return cause
	}
	return &NoLeaderError{Endpoints: t.lastErrors, Cause: cause}
}
