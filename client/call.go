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
	minTry = 100 * time.Millisecond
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
	reads  kind = iota
	writes      // changes state and returns promptly
	waits       // changes state and may block in the queue
)

// retryState is the state of one call across all its tries.
type tries struct {
	*caller
	kind    kind
	repeat  bool // an earlier try may have been applied, but its response was lost
	hops    int  // redirects followed since the last backoff
	backoff time.Duration
	tried   []*node // nodes that failed in the current round through the endpoints
	asked   []EndpointError

	refusals   int       // consecutive rejections by an intermediary; see countRejection
	lastUnsure *node     // the last node that returned "outcome unknown"
	began      time.Time // start of the current try; only set for a waitCall
}

func (c *caller) newTries(kind kind) *tries {
	return &tries{caller: c, kind: kind, backoff: c.backoffBase}
}

// A tryFunc sends a request to one node, once. maybeApplied is true if an earlier try may have been
// applied. It returns the leader's address if n forwarded the request, and whether the request may have
// left this process.
type try func(ctx context.Context, n *node, repeat bool) (leader string, sent bool, err error)

// invoke calls try until it gets a final response or ctx is done. maybeApplied reports whether an
// earlier try may have been applied without a response, which changes the meaning of errors such as
// "not held".
func (c *caller) invoke(ctx context.Context, kind kind, try try) (repeat bool, err error) {
	t := c.newTries(kind)
	for {
		if err := ctx.Err(); err != nil {
			return t.repeat, t.ended(apierror.FromContext(ctx))
		}
		n, newRound, err := c.nodes.pick(t.tried)
		if err != nil {
			return t.repeat, t.ended(err)
		}
		if newRound {
			t.tried = nil
		}
		if kind == waits {
			t.began = time.Now()
		}
		leader, sent, err := try(ctx, n, t.repeat)
		if err == nil {
			c.nodes.answered(n, leader)
			return t.repeat, nil
		}
		again, err := t.failed(ctx, n, err, sent)
		if err != nil {
			return t.repeat, err
		}
		if !again {
			t.backOff(ctx)
		}
	}
}

// do makes a call that the multiplexed stream supports, with retries. It stores the response in call.
func (c *caller) do(ctx context.Context, kind kind, call *transport.Call, told func(sema.Place)) (repeat bool, err error) {
	asked := call.Retry
	ctx, span := c.begin(ctx, call.Method.FullName())
	if span != nil {
		call.Trace = transport.TraceOf(ctx)
		defer func() { endSpan(span, err) }()
	}
	return c.invoke(ctx, kind, func(ctx context.Context, n *node, repeat bool) (leader string, sent bool, err error) {
		call.Retry = asked || repeat
		if kind == waits {
			sent, err = c.askForPlace(ctx, n, call, told)
			return call.Leader, sent, err
		}
		if sent = c.ask(ctx, n, kind, call, nil); call.Err != nil {
			return "", sent, call.ExplainError(n.addr, transport.ErrorFromStatus(call.Err))
		}
		return call.Leader, sent, nil
	})
}

// sendWait is like send for a Wait call. If ctx expires after the node has reported a queue position,
// it returns a queuedError, because "no response" would be misleading.
func (c *caller) askForPlace(ctx context.Context, n *node, call *transport.Call, told func(sema.Place)) (sent bool, err error) {
	placed := false
	sent = c.ask(ctx, n, waits, call, func(p sema.Place) {
		placed = true
		told(p)
	})
	if call.Err == nil {
		return sent, nil
	}
	call.Leader = ""
	err = call.ExplainError(n.addr, transport.ErrorFromStatus(call.Err))
	if placed && expired(ctx) {
		err = &inLineError{err}
	}
	return sent, err
}

// send sends a call to one node over the multiplexed stream, or as a separate gRPC call if the node has
// no stream.
func (c *caller) ask(ctx context.Context, n *node, kind kind, call *transport.Call, told func(sema.Place)) (sent bool) {
	if n.stream != nil {
		var deadline time.Time
		if kind != waits {
			now := time.Now()
			deadline = now.Add(c.timeLimit(ctx, now))
		}
		return n.stream.DoUntil(ctx, call, deadline, told)
	}
	answer := func(ctx context.Context, sc semav1.SemaClient, opts ...grpc.CallOption) error {
		call.Answer = call.Unary(ctx, sc, told, opts...)
		return call.Err
	}
	leader, sent, _ := c.call(ctx, n, kind, answer)
	call.Leader = leader
	return sent
}

// unary makes a call that the multiplexed stream does not support, with retries.
func unary[Req, Resp any](ctx context.Context, c *caller, kind kind, m *Req,
	rpc func(semav1.SemaClient, context.Context, *Req, ...grpc.CallOption) (*Resp, error)) (resp *Resp, repeat bool, err error) {

	if c.tracer != nil {
		var span trace.Span
		ctx, span = c.begin(ctx, transport.MethodOf(m))
		defer func() { endSpan(span, err) }()
	}
	repeat, err = c.invoke(ctx, kind, func(ctx context.Context, n *node, _ bool) (leader string, sent bool, err error) {
		return c.call(ctx, n, kind, func(ctx context.Context, sc semav1.SemaClient, opts ...grpc.CallOption) (err error) {
			resp, err = rpc(sc, ctx, m, opts...)
			return err
		})
	})
	return resp, repeat, err
}

// call makes one try as a separate gRPC call, or as a direct call to an in-process node.
func (c *caller) call(ctx context.Context, n *node, kind kind, rpc func(context.Context, semav1.SemaClient, ...grpc.CallOption) error) (leader string, sent bool, err error) {
	ctx, done := c.limit(ctx, n, kind)
	defer done()
	if c.tracer != nil {
		ctx = transport.WithTraceparent(ctx)
	}
	ctx, watched := transport.WatchSent(ctx)
	var header metadata.MD
	var opts []grpc.CallOption
	if kind != waits { // a Wait stream may still be writing the request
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
func (c *caller) limit(ctx context.Context, n *node, kind kind) (_ context.Context, done func()) {
	var cancel context.CancelFunc
	if kind == waits {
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
	return min(c.tryTimeout, max(minTry, deadline.Sub(now)/2))
}

// handleFailure processes a failed try. It returns either the call's final error, or whether to retry
// without a backoff.
func (t *tries) failed(ctx context.Context, n *node, err error, sent bool) (atOnce bool, final error) {
	v, effect := judge(err, sent)
	if v == answered {
		return false, err
	}
	t.repeat = t.repeat || effect
	if errors.Is(err, sema.ErrClosed) && t.nodes.local { // there is no other node
		v = giveUp
	}
	if v == giveUp {
		if t.kind != reads && t.repeat {
			err = &sema.OutcomeUnknownError{Cause: err}
		} else if !apierror.Documented(err) {
			err = &NoLeaderError{Endpoints: t.asked, Cause: err}
		}
		return false, err
	}
	t.record(ctx, n.addr, err)
	if t.tracer != nil {
		tellTry(ctx, n, err)
	}
	t.log.Debug("try failed", "endpoint", n.addr, "sent", sent, "error", err)
	if t.refused(err) {
		return false, t.ended(refusalError(err))
	}
	if v == askAnother && errors.Is(err, sema.ErrOutcomeUnknown) && t.lastUnsure != n {
		// The node is healthy but has just lost its leader. It will be among the first to learn of the
		// next one.
		t.lastUnsure, v = n, askAgain
	}
	if v == askAgain || expired(ctx) { // the node is not at fault
		return false, nil
	}
	t.tried = append(t.tried, n)
	var notLeader *sema.NotLeaderError
	if v != askLeader || !errors.As(err, &notLeader) {
		t.nodes.failed(n, !sent, t.hungFor(ctx, err, sent))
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
func (t *tries) hungFor(ctx context.Context, err error, sent bool) time.Duration {
	if !sent || status.Code(err) != codes.DeadlineExceeded && !errors.Is(err, context.DeadlineExceeded) {
		return 0
	}
	return 5 * t.timeLimit(ctx, time.Now())
}

// record stores a node's latest error for the call's final error. An error that follows the expiry of
// ctx does not replace an earlier, more informative one.
func (t *tries) record(ctx context.Context, addr string, err error) {
	i := slices.IndexFunc(t.asked, func(e EndpointError) bool { return e.Endpoint == addr })
	switch {
	case i < 0:
		t.asked = append(t.asked, EndpointError{Endpoint: addr, Err: err})
	case !expired(ctx):
		t.asked[i].Err = err
	}
}

// backOff sleeps before the next try. The delay is random, so that clients that failed together do not
// retry together. It returns early if ctx is done or the client is closed.
func (t *tries) backOff(ctx context.Context) {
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
func (t *tries) ended(cause error) error {
	switch {
	case t.kind != reads && t.repeat:
		return &sema.OutcomeUnknownError{Cause: fmt.Errorf("%w; %s", cause, asked(t.asked))}
	case errors.Is(cause, sema.ErrClosed):
		return cause
	}
	return &NoLeaderError{Endpoints: t.asked, Cause: cause}
}
