package transport

import (
	"context"
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/failpoint"
	"github.com/semanode/sema/internal/rpcclient"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport/semav1"
)

// A node that does not lead passes the calls that it gets on to the leader.

// remoteMethod is a method of a generated client, such as semav1.SemaClient.Acquire.
type remoteMethod[Req, Resp any] func(semav1.SemaClient, context.Context, *Req, ...grpc.CallOption) (*Resp, error)

// serve answers a call by local or, if this node does not lead, by the same call to the leader.
func serve[Req, Resp any](ctx context.Context, h *handler, m *Req, call remoteMethod[Req, Resp], local func() (*Resp, error)) (*Resp, error) {
	resp, err := local()
	if notLeader, ok := isNotLeader(err); ok {
		return serveAtLeader(ctx, h, notLeader, m, call, local)
	}
	return respond(ctx, h, resp, err)
}

// serveAtLeader forwards a call to the leader. If there is no leader, the call waits for an election,
// so that clients need not poll. If the leader is unreachable, the call waits until the connection
// recovers or another node is elected.
func serveAtLeader[Req, Resp any](ctx context.Context, h *handler, notLeader *sema.NotLeaderError, m *Req,
	call remoteMethod[Req, Resp], local func() (*Resp, error)) (*Resp, error) {

	deadline := time.Now().Add(rpcclient.MaxLeaderWait(ctx))
	var failed sema.Leader // the leader of the previous try
	unsent := false        // the previous try did not leave this node
	for {
		leader, known := h.nextLeader(ctx, deadline, notLeader, failed, unsent)
		if !known || leader.ID != h.nodeID && (h.peers == nil || wasForwarded(ctx)) {
			return nil, ErrorToStatus(notLeader)
		}
		failed, unsent = leader, false
		if leader.ID == h.nodeID {
			resp, err := local()
			if again, ok := isNotLeader(err); ok {
				notLeader = again
				continue
			}
			return respond(ctx, h, resp, err)
		}
		resp, again, err := forward(ctx, h, leader, m, call)
		if again == nil {
			return resp, err
		}
		notLeader, unsent = again.NotLeaderError, again.unsent
	}
}

// respond returns the answer of this node's own backend.
func respond[Resp any](ctx context.Context, h *handler, resp *Resp, err error) (*Resp, error) {
	if err != nil {
		return nil, ErrorToStatus(err)
	}
	// The answer is good without the header, which is only a hint.
	_ = grpc.SetHeader(ctx, metadata.Pairs(NodeKey, h.nodeID))
	return resp, nil
}

// isNotLeader reports whether a call had no effect because the node does not lead. If the node
// stopped leading during the call, the outcome is unknown, and the result is false even if the
// error names the new leader. Otherwise the call would be passed on, and could take effect twice.
func isNotLeader(err error) (notLeader *sema.NotLeaderError, ok bool) {
	if err == nil { // the usual case, without errors.As
		return nil, false
	}
	ok = errors.As(err, &notLeader) && !errors.Is(err, sema.ErrOutcomeUnknown)
	return notLeader, ok
}

// nextLeader returns the leader for the next try. For the first try, that is the one in answer, if
// any. Otherwise nextLeader waits until the deadline for a leader other than failed. If the previous
// try was not sent, it also returns failed once the connection to it has recovered.
func (h *handler) nextLeader(ctx context.Context, deadline time.Time, answer *sema.NotLeaderError, failed sema.Leader, unsent bool) (leader sema.Leader, known bool) {
	if answer.Leader.RaftAddr != "" && failed.ID == "" {
		return answer.Leader, true
	}
	if h.leaders == nil {
		return sema.Leader{}, false
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	defer context.AfterFunc(h.stopping, cancel)()
	if unsent && !failpoint.On(failpoint.KeepBackoff) {
		return h.awaitLeaderOrReconnect(ctx, failed)
	}
	leader, err := h.leaders.AwaitLeader(ctx, failed)
	return leader, err == nil
}

// resendDelay is the minimum time before an unsent call is forwarded to the same leader again. It
// prevents a busy loop if sending fails although the connection is ready.
const resendDelay = 10 * time.Millisecond

// awaitLeaderOrReconnect returns the next leader, or the unreachable one if this node connects to it
// first. It returns false if ctx is done before either happens.
func (h *handler) awaitLeaderOrReconnect(ctx context.Context, unreachable sema.Leader) (leader sema.Leader, known bool) {
	waiting, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	var connected bool
	wg.Go(func() {
		select {
		case <-time.After(resendDelay):
			if connected = rpcclient.AwaitReady(waiting, h.peers, unreachable.RaftAddr); connected {
				cancel()
			}
		case <-waiting.Done():
		}
	})
	leader, err := h.leaders.AwaitLeader(waiting, unreachable)
	cancel()
	wg.Wait()
	if err == nil {
		return leader, true
	}
	return unreachable, connected && ctx.Err() == nil
}

func wasForwarded(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, ForwardedKey)) > 0
}

// forwarder returns the ID of the member that forwarded the call, or "". The ID is accepted only on
// the Raft port, because a client can send any metadata. Even there it is only the sender's claim,
// so it must affect nothing but the call that carries it.
func (h *handler) forwarder(ctx context.Context) string {
	if !h.fromNodes {
		return ""
	}
	if ids := metadata.ValueFromIncomingContext(ctx, ForwardedKey); len(ids) == 1 {
		return ids[0]
	}
	return ""
}

// notServed describes a forwarded call that had no effect and can be forwarded again.
type notServed struct {
	*sema.NotLeaderError      // the error to return if no later try succeeds
	unsent               bool // the call did not leave this node; otherwise its target is not the leader
}

// forward sends a call to the leader, with the deadline of ctx, and returns the leader's response
// unchanged. If the connection broke after the call was sent, the outcome is unknown. If the call
// had no effect, again is not nil.
func forward[Req, Resp any](ctx context.Context, h *handler, leader sema.Leader, m *Req,
	call remoteMethod[Req, Resp]) (resp *Resp, again *notServed, err error) {

	peer, err := h.peers.Client(leader.RaftAddr)
	if err != nil {
		return nil, nil, ErrorToStatus(err)
	}
	ctx, hop := h.tracing.hop(ctx, leader, m)
	if hop != nil {
		defer func() { EndCall(hop, err) }()
	}
	out, sent := WatchSent(h.forwardAccount(metadata.AppendToOutgoingContext(ctx, ForwardedKey, h.nodeID), ctx))
	resp, err = call(peer, rpcclient.WithForwardedTo(out, leader), m)
	if err == nil {
		_ = grpc.SetHeader(ctx, metadata.Pairs(NodeKey, leader.ID, LeaderKey, leader.GRPCAddr))
		return resp, nil, nil
	}
	known := ErrorFromStatus(err)
	if again, ok := isNotLeader(known); ok {
		return nil, &notServed{NotLeaderError: again}, nil
	}
	if upgrade := explainRefusal(m, leader, known); upgrade != nil {
		return nil, nil, ErrorToStatus(upgrade)
	}
	st, ok := status.FromError(err)
	switch {
	case ctx.Err() != nil && h.stopping.Err() == nil, ok && len(st.Details()) > 0, status.Code(err) == codes.DeadlineExceeded:
		// The deadline is that of the call, but may pass at the leader a moment earlier than here.
		return nil, nil, err
	case !sent.Maybe(): // name the leader: the caller may reach it, though this node cannot
		return nil, &notServed{NotLeaderError: &sema.NotLeaderError{Leader: leader}, unsent: true}, nil
	}
	return nil, nil, ErrorToStatus(&sema.OutcomeUnknownError{Cause: err})
}

// explainRefusal returns what to tell the caller instead, if the leader refused an acquire because it is of an earlier
// version, and otherwise nil.
func explainRefusal(m any, leader sema.Leader, err error) error {
	acquire, ok := m.(wire.AcquireMessage)
	if !ok || acquire.GetTerms() == nil {
		return nil
	}
	req, _ := wire.AcquireFromWire(acquire, nil)
	call := req.Call(MethodAcquire)
	if explained := call.ExplainError(leader.ID, err); errors.Is(explained, sema.ErrUpgrading) {
		return explained
	}
	return nil
}
