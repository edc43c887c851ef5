package dispatch

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/core/apierror"
	"github.com/semanode/sema/internal/lib/failpoint"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/wire"
)

// route validates req, if it has a Validate method, and executes it on this node or the leader.
func route[Req, Resp any](ctx context.Context, r *request, req Req, method func(node, context.Context, Req) (Resp, error)) (Resp, error) {
	var resp, zero Resp
	if v, ok := any(req).(interface{ Validate() error }); ok {
		if err := v.Validate(); err != nil {
			return zero, err
		}
	}
	err := r.route(ctx, func(ctx context.Context, n node) (err error) {
		resp, err = method(n, ctx, req)
		return err
	})
	if err != nil {
		return zero, err
	}
	return resp, nil
}

// routed returns the argument of serve for a request that needs nothing but route.
func routed[Req, Resp any](req Req, method func(node, context.Context, Req) (Resp, error)) func(context.Context, *request) (Resp, error) {
	return func(ctx context.Context, r *request) (Resp, error) { return route(ctx, r, req, method) }
}

// route calls execute with this node and, if it is not the leader, with the leader. If there is no
// leader, the request waits for an election, so that clients need not poll. If the leader is
// unreachable, it waits until the connection recovers or another node is elected. execute is called
// again only if its previous call had no effect.
func (r *request) route(ctx context.Context, execute func(context.Context, node) error) error {
	d := r.caller.d
	err := execute(ctx, d.local)
	notLeader, again := isNotLeader(err)
	if !again {
		return err
	}
	deadline := time.Now().Add(rpcclient.MaxLeaderWait(ctx))
	leader := notLeader.Leader
	known := notLeader.Leader.RaftAddr != ""
	if !known {
		leader, known = d.nextLeader(ctx, deadline, sema.Leader{}, nil)
	}
	backoff := retry.Backoff{Base: minResendDelay, Max: maxResendDelay}
	for known {
		unsent := false
		switch {
		case leader.ID == d.cfg.NodeID:
			err = execute(ctx, d.local)
		case d.cfg.Peers == nil || r.caller.origin.Forwarded:
			return notLeader
		default:
			unsent, err = r.forward(ctx, leader, execute)
		}
		if notLeader, again = isNotLeader(err); !again {
			return err
		}
		var resend *retry.Backoff
		if unsent {
			resend = &backoff
		}
		leader, known = d.nextLeader(ctx, deadline, leader, resend)
	}
	return notLeader
}

// isNotLeader reports whether a request had no effect because the node is not the leader. If the
// node lost leadership during the request, the outcome is unknown, and the result is false even if
// the error names the new leader. Otherwise the request could take effect twice.
func isNotLeader(err error) (*sema.NotLeaderError, bool) {
	if err == nil {
		return nil, false
	}
	notLeader, ok := errors.AsType[*sema.NotLeaderError](err)
	return notLeader, ok && !errors.Is(err, sema.ErrOutcomeUnknown)
}

// nextLeader waits until the deadline for a leader other than failed. If resend is not nil, the request
// was not sent to failed. It then also returns failed after a backoff, once the connection to it has recovered.
func (d *Dispatcher) nextLeader(ctx context.Context, deadline time.Time, failed sema.Leader, resend *retry.Backoff) (leader sema.Leader, known bool) {
	if d.cfg.Leaders == nil {
		return sema.Leader{}, false
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	defer context.AfterFunc(d.stopping, cancel)()
	if resend != nil && !failpoint.On(failpoint.KeepBackoff) {
		return d.awaitLeaderOrReconnect(ctx, failed, resend.Next())
	}
	leader, err := d.cfg.Leaders.AwaitLeader(ctx, failed)
	return leader, err == nil
}

// minResendDelay and maxResendDelay bound the backoff before an unsent request is forwarded to the same leader again. It
// prevents a busy loop if sending fails although the connection is ready.
const minResendDelay, maxResendDelay = 20 * time.Millisecond, 250 * time.Millisecond

// awaitLeaderOrReconnect returns the next leader, or the unreachable one if the delay passes and this node connects to
// it first. It returns false if ctx is done before either happens.
func (d *Dispatcher) awaitLeaderOrReconnect(ctx context.Context, unreachable sema.Leader, delay time.Duration) (leader sema.Leader, known bool) {
	waiting, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	var connected bool
	wg.Go(func() {
		select {
		case <-time.After(delay):
			peer := rpcclient.LeaderPeer(d.cfg.Peers, unreachable)
			if connected = rpcclient.AwaitReady(waiting, d.cfg.Peers, peer); connected {
				cancel()
			}
		case <-waiting.Done():
		}
	})
	leader, err := d.cfg.Leaders.AwaitLeader(waiting, unreachable)
	cancel()
	wg.Wait()
	if err == nil {
		return leader, true
	}
	return unreachable, connected && ctx.Err() == nil
}

// forward calls execute with the leader. The leader's errors are returned unchanged. If no response
// arrives after the request was sent, the outcome is unknown. If the request could not be sent,
// unsent is true and the error is a [sema.NotLeaderError].
func (r *request) forward(ctx context.Context, leader sema.Leader, execute func(context.Context, node) error) (unsent bool, err error) {
	d := r.caller.d
	peer := rpcclient.LeaderPeer(d.cfg.Peers, leader)
	conn, err := rpcclient.PeerConn(d.cfg.Peers, peer)
	if err != nil {
		return false, err
	}
	if d.traces(ctx) {
		var hop trace.Span
		ctx, hop = d.cfg.Tracer.Start(ctx, "pass on", trace.WithSpanKind(trace.SpanKindClient), wire.CallAttributes(r.command.method),
			trace.WithAttributes(attribute.String("sema.leader", leader.ID)))
		defer func() { wire.EndCall(hop, err) }()
	}
	to := &remote{d: d, leader: leader, peer: peer, conn: conn, account: r.account}
	if err = execute(ctx, to); err == nil {
		r.leader = &to.leader
		return false, nil
	}
	if st, ok := status.FromError(err); ok && len(st.Details()) > 0 {
		return false, wire.WithStatus(wire.ErrorFromStatus(err), err)
	}
	var ended error // why the request's context ended
	switch {
	case ctx.Err() != nil && d.stopping.Err() == nil:
		ended = apierror.FromContext(ctx)
	case status.Code(err) == codes.DeadlineExceeded: // the leader can reach the deadline first
		ended = context.DeadlineExceeded
	}
	switch {
	case ended != nil && (r.command.right == access.Read || !to.maybeSent()):
		return false, ended
	case ended == context.DeadlineExceeded: // gRPC's own code for this also leaves the outcome open
		return false, wire.WithStatus(&sema.OutcomeUnknownError{Cause: ended}, status.FromContextError(ended).Err())
	case to.maybeSent():
		return false, &sema.OutcomeUnknownError{Cause: cmp.Or(ended, err)}
	}
	return true, &sema.NotLeaderError{Leader: leader} // the client may be able to reach the leader itself
}
