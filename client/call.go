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
	// maxHops is how many hints are followed in a row. Two nodes may each name the other as the
	// leader, and the client would go back and forth.
	maxHops = 3
	// minTry is the shortest time limit for a try.
	minTry = 100 * time.Millisecond
)

// caller makes calls, and retries until there is an answer or the context ends.
type caller struct {
	nodes       *nodes
	tryTimeout  time.Duration
	backoffBase time.Duration
	backoffMax  time.Duration
	log         hclog.Logger
	tracer      trace.Tracer    // nil without tracing
	life        context.Context // ends with Client.Close
}

// kind says whether a call changes anything, and how long its answer may take.
type kind int

const (
	reads  kind = iota
	writes      // changes something, and is answered soon
	waits       // changes something, and may be answered late
)

// tries is the state of one call over all its tries.
type tries struct {
	*caller
	kind    kind
	repeat  bool // an earlier try may have been carried out, and its answer was lost
	hops    int  // hints followed since the last pause
	backoff time.Duration
	tried   []*node // nodes that failed in this round through the endpoints
	asked   []EndpointError

	refusals   int       // number of refusals in a row, see refused
	lastUnsure *node     // the last node that answered "outcome unknown"
	began      time.Time // start of the current try, if it waits
}

func (c *caller) newTries(kind kind) *tries {
	return &tries{caller: c, kind: kind, backoff: c.backoffBase}
}

// try sends the request to one node, once. repeat is true if an earlier try may have been carried
// out. It returns the leader's address, if that is another node, and whether the request may have
// left this process.
type try func(ctx context.Context, n *node, repeat bool) (leader string, sent bool, err error)

// invoke tries until there is an answer. repeat reports whether an earlier try may have been
// carried out, without an answer. Then some answers have another meaning.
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

// do makes a call that can be part of an exchange.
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

// askForPlace is ask for a wait. If its context ends after the node has reported a place in line,
// the error says so, as "no answer" would be wrong.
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

// ask sends a call to one node, in the exchange with it or, without one, as a call of its own.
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

// unary makes a call that cannot be part of an exchange.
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

// call makes one gRPC call, or one within this process.
func (c *caller) call(ctx context.Context, n *node, kind kind, rpc func(context.Context, semav1.SemaClient, ...grpc.CallOption) error) (leader string, sent bool, err error) {
	ctx, done := c.limit(ctx, n, kind)
	defer done()
	if c.tracer != nil {
		ctx = transport.WithTraceparent(ctx)
	}
	ctx, watched := transport.WatchSent(ctx)
	var header metadata.MD
	var opts []grpc.CallOption
	if kind != waits { // a wait's stream may still be writing the request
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

// limit returns the context for a try. It has a time limit, unless the call waits. Within this
// process it also ends with the client, as there is no connection that Close would break.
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

// timeLimit returns the time limit for a try that begins now, given how much time ctx leaves.
func (c *caller) timeLimit(ctx context.Context, now time.Time) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return c.tryTimeout
	}
	return min(c.tryTimeout, max(minTry, deadline.Sub(now)/2))
}

// failed handles a failed try. It returns the error that ends the call, or whether to try again
// without a pause.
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
		// The node works, but has just lost its leader. It will be among the first to know the next
		// one.
		t.lastUnsure, v = n, askAgain
	}
	if v == askAgain || expired(ctx) { // it is not the node's fault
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

// expired reports whether ctx has ended or its deadline has passed. A node knows the deadline, too,
// and may answer with it before the timer here has fired.
func expired(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ctx.Err() != nil || ok && !time.Now().Before(deadline)
}

// hungFor returns how long not to use a node that accepted a call and did not answer: about five
// times as long as that took, so that calls lose at most a fifth of their time to such a node.
func (t *tries) hungFor(ctx context.Context, err error, sent bool) time.Duration {
	if !sent || status.Code(err) != codes.DeadlineExceeded && !errors.Is(err, context.DeadlineExceeded) {
		return 0
	}
	return 5 * t.timeLimit(ctx, time.Now())
}

// record stores the last error of a node for the error of the call. Errors that come after the end
// of ctx do not count.
func (t *tries) record(ctx context.Context, addr string, err error) {
	i := slices.IndexFunc(t.asked, func(e EndpointError) bool { return e.Endpoint == addr })
	switch {
	case i < 0:
		t.asked = append(t.asked, EndpointError{Endpoint: addr, Err: err})
	case !expired(ctx):
		t.asked[i].Err = err
	}
}

// backOff waits before the next try. The time is random, so that clients that failed together do
// not retry together. It ends early with ctx or the client.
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

// ended returns the error for a call that ran out of time, or whose client was closed.
func (t *tries) ended(cause error) error {
	switch {
	case t.kind != reads && t.repeat:
		return &sema.OutcomeUnknownError{Cause: fmt.Errorf("%w; %s", cause, asked(t.asked))}
	case errors.Is(cause, sema.ErrClosed):
		return cause
	}
	return &NoLeaderError{Endpoints: t.asked, Cause: cause}
}
