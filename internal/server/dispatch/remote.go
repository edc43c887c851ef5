package dispatch

import (
	"context"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// remote forwards one request to the leader. Its errors are gRPC statuses. Those with an
// ErrorDetail are definite results; see [request.forward].
type remote struct {
	d       *Dispatcher
	leader  sema.Leader
	peer    rpcclient.Peer // the leader's member name and address
	conn    *rpcclient.Conn
	account *wire.Account

	streamed bool            // the request may have been sent on the shared stream
	unary    *rpcclient.Sent // tracks the request if it has its own gRPC call
}

// maybeSent reports whether the request may have taken effect.
func (n *remote) maybeSent() bool {
	if n.streamed {
		return true
	}
	return n.unary != nil && n.unary.Maybe()
}

// outgoing returns the context for a gRPC call to the leader. It replaces any outgoing metadata,
// which would belong to the program that embeds the node.
func (n *remote) outgoing(ctx context.Context) context.Context {
	md := metadata.Pairs(wire.ForwardedKey, n.d.cfg.NodeID)
	if n.account != nil {
		md.Set(wire.AccountKey, wire.EncodeAccount(n.account))
	}
	ctx = metadata.NewOutgoingContext(rpcclient.MarkForwarded(ctx), md)
	if n.d.traces(ctx) {
		ctx = wire.WithTraceparent(ctx)
	}
	ctx, n.unary = rpcclient.WatchSent(ctx)
	return ctx
}

func (n *remote) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	err := n.conn.Invoke(n.outgoing(ctx), method, args, reply, opts...)
	if wire.NodeLacksMethod(err) {
		return wire.ErrorToStatus(wire.MissingMethodError("node " + n.leader.ID + " (the leader)"))
	}
	return err
}

func (n *remote) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return n.conn.NewStream(n.outgoing(ctx), desc, method, opts...)
}

func (n *remote) client() semav1.SemaClient { return semav1.NewSemaClient(n) }

// Do sends the call on the stream that all forwarded calls share, which batches them. It uses a
// separate gRPC call if the response can be large, so that it cannot delay renewals.
func (n *remote) Do(ctx context.Context, call *wire.Call, onPosition func(sema.Place)) error {
	if call.Method == wire.MethodWait && n.d.cfg.Leaders != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		defer n.d.leaderWatches.watch(n.d.cfg.Leaders, n.leader, cancel)()
	}
	out := *call
	out.Answer = wire.Answer{}
	out.Forwarder = n.d.cfg.NodeID
	out.Trace = nil
	if n.d.traces(ctx) {
		out.Trace = wire.TraceOf(ctx)
	}
	var err error
	if isSmall := call.Line == 0; isSmall {
		err = n.reserving(call, ForwardedBytes, func() error { return n.multiplex(ctx, &out, onPosition) })
	} else {
		n.streamed = false
		err = n.reserving(call, forwardedStreamBytes, func() error {
			out.Answer = out.Unary(ctx, n.client(), onPosition)
			return out.Err
		})
	}
	if err == nil {
		call.Answer = out.Answer
	}
	return err
}

// reserving calls send. For a Wait, it reserves the additional memory that forwarding needs.
func (n *remote) reserving(call *wire.Call, bytes uint64, send func() error) error {
	if call.Method == wire.MethodWait {
		if err := n.d.reserveWait(call, bytes, true); err != nil {
			return wire.ErrorToStatus(err)
		}
		defer n.d.cfg.Waits.releaseForwarded(bytes)
	}
	return send()
}

func (n *remote) multiplex(ctx context.Context, call *wire.Call, onPosition func(sema.Place)) error {
	stream, err := rpcclient.Exchange(ctx, n.d.cfg.Peers, n.peer, n.d.cfg.NodeID)
	if err != nil {
		return wire.ErrorToStatus(err)
	}
	n.streamed = stream.Do(ctx, call, 0, onPosition)
	return call.Err
}

func (n *remote) TouchAll(ctx context.Context, req wire.TouchAllRequest) ([]wire.TouchOutcome, error) {
	m, err := n.client().TouchAll(ctx, wire.TouchAllToWire(req))
	return wire.OutcomesFromWire(m), err
}

func (n *remote) ForceRelease(ctx context.Context, req wire.ForceReleaseRequest) (sema.Info, error) {
	m, err := n.client().ForceRelease(ctx, &semav1.ForceReleaseRequest{Name: req.Name, Token: req.Token})
	return wire.InfoFromWire(m.GetInfo()), err
}

func (n *remote) Revoke(ctx context.Context, req wire.RevokeRequest) (sema.Info, error) {
	m, err := semav1.NewRevokerClient(n).Revoke(ctx, wire.RevokeToWire(req))
	return wire.InfoFromWire(m.GetInfo()), err
}

func (n *remote) SetLimit(ctx context.Context, req wire.LimitRequest) (sema.LimitChange, error) {
	m, err := semav1.NewLimiterClient(n).SetLimit(ctx, wire.LimitRequestToWire(req))
	return wire.LimitChangeFromWire(m), err
}

func (n *remote) Limits(ctx context.Context, req wire.LimitsRequest) ([]sema.Limit, error) {
	m, err := semav1.NewLimiterClient(n).ListLimits(ctx, &semav1.ListLimitsRequest{Prefix: req.Prefix, Within: req.Within})
	return wire.LimitsFromWire(m), err
}

func (n *remote) Get(ctx context.Context, req sema.GetRequest) (sema.GetResult, error) {
	m, err := n.client().Get(ctx, wire.GetRequestToWire(req))
	return wire.GetResultFromWire(m), err
}

func (n *remote) List(ctx context.Context, req sema.ListRequest) (sema.ListResult, error) {
	page, err := wire.List(n.client(), ctx, wire.ListRequestToWire(req))
	if err != nil {
		return sema.ListResult{}, err
	}
	return *page, nil
}

func (n *remote) Status(ctx context.Context, req wire.StatusRequest) (sema.ClusterStatus, error) {
	m, err := n.client().Status(ctx, &semav1.StatusRequest{NodeOnly: req.NodeOnly})
	return wire.StatusFromWire(m), err
}

func (n *remote) CountHolds(ctx context.Context, req wire.HoldsRequest) (wire.HoldsPage, error) {
	m, err := semav1.NewForceClient(n).CountHolds(ctx, &semav1.CountHoldsRequest{Prefix: req.Prefix, After: req.After, UpTo: req.UpTo})
	return wire.HoldsPage{Holds: m.GetHolds(), Next: m.GetNext(), More: m.GetMore(), UpTo: m.GetUpTo()}, err
}

func (n *remote) EndHolds(ctx context.Context, req wire.HoldsRequest) (wire.HoldsPage, error) {
	m, err := semav1.NewForceClient(n).EndHolds(ctx, &semav1.EndHoldsRequest{Prefix: req.Prefix, After: req.After, UpTo: req.UpTo})
	return wire.HoldsPage{Holds: m.GetEnded(), Next: m.GetNext(), More: m.GetMore(), UpTo: req.UpTo, Unsure: m.GetPerhapsMoreEnded()}, err
}

func (n *remote) History(ctx context.Context, req wire.HistoryRequest) (sema.History, error) {
	m, err := semav1.NewHistorianClient(n).History(ctx, wire.HistoryRequestToWire(req))
	return wire.HistoryFromWire(m), err
}

func (n *remote) Rank(ctx context.Context, req wire.RankRequest) (sema.Ranking, error) {
	m, err := semav1.NewHistorianClient(n).Rank(ctx, wire.RankRequestToWire(req))
	return wire.RankingFromWire(m), err
}

func (n *remote) Deadlocks(ctx context.Context, req wire.DeadlocksRequest) ([]sema.Deadlock, error) {
	m, err := semav1.NewHistorianClient(n).Deadlocks(ctx, &semav1.DeadlocksRequest{Prefix: req.Prefix, Within: req.Within})
	return wire.DeadlocksFromWire(m.GetDeadlocks()), err
}

func (n *remote) Join(ctx context.Context, req wire.JoinRequest) (uint64, error) {
	m, err := n.client().Join(ctx, wire.JoinToWire(req))
	return m.GetIndex(), err
}

func (n *remote) Member(ctx context.Context, id string) (string, error) {
	m, err := n.client().FindMember(ctx, &semav1.FindMemberRequest{Id: id})
	return m.GetMember(), err
}

func (n *remote) Remove(ctx context.Context, req wire.RemoveRequest) error {
	_, err := n.client().Remove(ctx, &semav1.RemoveRequest{Id: req.ID, Member: req.Member, Force: req.Force})
	return err
}

func (n *remote) TransferLeadership(ctx context.Context, id string) (string, error) {
	m, err := n.client().TransferLeadership(ctx, &semav1.TransferLeadershipRequest{Id: id})
	return m.GetId(), err
}

func (n *remote) Save(ctx context.Context, req sema.SaveRequest, to io.Writer) error {
	return wire.ReceiveSave(semav1.NewBackupClient(n), ctx, &semav1.SaveRequest{Stale: req.Stale}, to)
}
