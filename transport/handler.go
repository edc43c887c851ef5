package transport

import (
	"context"

	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport/semav1"
)

// handler is the gRPC service over a Backend.
type handler struct {
	semav1.UnimplementedSemaServer
	nodeID  string
	backend Backend
	peers   *Peers  // nil: it never passes calls on
	leaders Leaders // nil: calls never wait for a leader
	calls   *Calls  // for exchanges; nil: not counted
	waits   *Waits  // nil: as many as come
	// leaderWatches end calls that wait at another node when that leads no more.
	leaderWatches leaderWatches
	tracing       tracing
	// stopping ends when the server stops, and with it everything that waits.
	stopping  context.Context
	fromNodes bool // callers are nodes
	// fromClients is true if callers are clients, for whom nodes cannot join.
	fromClients bool
	// inProcess is the handler for callers in this process.
	inProcess *Local
}

func newHandler(cfg ServerConfig, stopping context.Context) *handler {
	h := &handler{nodeID: cfg.NodeID, backend: cfg.Backend, peers: cfg.Peers, leaders: cfg.Leaders, stopping: stopping, fromNodes: cfg.FromNodes, fromClients: cfg.FromClients, calls: cfg.Calls, waits: cfg.Waits, tracing: tracing{cfg.Tracer}}
	h.inProcess = &Local{handler: h}
	return h
}

func (h *handler) Acquire(ctx context.Context, m *semav1.AcquireRequest) (*semav1.AcquireResponse, error) {
	return serve(ctx, h, m, semav1.SemaClient.Acquire, func() (*semav1.AcquireResponse, error) {
		req, err := wire.AcquireFromWire(m, h.account(ctx))
		if err != nil {
			return nil, err
		}
		if err := req.Validate(); err != nil {
			return nil, err
		}
		info, err := h.backend.Acquire(ctx, req)
		return &semav1.AcquireResponse{Info: InfoToWire(info)}, err
	})
}

func (h *handler) Touch(ctx context.Context, m *semav1.TouchRequest) (*semav1.TouchResponse, error) {
	return serve(ctx, h, m, semav1.SemaClient.Touch, func() (*semav1.TouchResponse, error) {
		attempt, err := wire.AttemptFromWire(m.GetAttempt())
		if err != nil {
			return nil, err
		}
		req := TouchRequest{Name: m.GetName(), Token: m.GetToken(), Attempt: attempt, Account: h.account(ctx)}
		if err := req.Validate(); err != nil {
			return nil, err
		}
		info, err := h.backend.Touch(ctx, req)
		return &semav1.TouchResponse{Info: InfoToWire(info)}, err
	})
}

func (h *handler) TouchAll(ctx context.Context, m *semav1.TouchAllRequest) (*semav1.TouchAllResponse, error) {
	return serve(ctx, h, m, semav1.SemaClient.TouchAll, func() (*semav1.TouchAllResponse, error) {
		req, err := wire.TouchAllFromWire(m)
		if err != nil {
			return nil, err
		}
		req.Account = h.account(ctx)
		if err := req.Validate(); err != nil {
			return nil, err
		}
		outcomes, err := h.backend.TouchAll(ctx, req)
		return wire.OutcomesToWire(outcomes), err
	})
}

func (h *handler) Release(ctx context.Context, m *semav1.ReleaseRequest) (*semav1.ReleaseResponse, error) {
	return serve(ctx, h, m, semav1.SemaClient.Release, func() (*semav1.ReleaseResponse, error) {
		attempt, err := wire.AttemptFromWire(m.GetAttempt())
		if err != nil {
			return nil, err
		}
		req := ReleaseRequest{Name: m.GetName(), Token: m.GetToken(), Attempt: attempt, Account: h.account(ctx)}
		if err := req.Validate(); err != nil {
			return nil, err
		}
		released, err := h.backend.Release(ctx, req)
		return &semav1.ReleaseResponse{Released: released}, err
	})
}

func (h *handler) ForceRelease(ctx context.Context, m *semav1.ForceReleaseRequest) (*semav1.ForceReleaseResponse, error) {
	return serve(ctx, h, m, semav1.SemaClient.ForceRelease, func() (*semav1.ForceReleaseResponse, error) {
		req := ForceReleaseRequest{Name: m.GetName(), Token: m.GetToken()}
		if err := req.Validate(); err != nil {
			return nil, err
		}
		info, err := h.backend.ForceRelease(ctx, req)
		return &semav1.ForceReleaseResponse{Info: InfoToWire(info)}, err
	})
}

func (h *handler) Get(ctx context.Context, m *semav1.GetRequest) (*semav1.GetResponse, error) {
	resp, err := serve(ctx, h, m, semav1.SemaClient.Get, func() (*semav1.GetResponse, error) {
		req := GetRequest{Name: m.GetName(), Stale: m.GetStale(), Line: int(m.GetLine()), Token: m.GetToken(),
			Holders: int(m.GetHolders()), HoldersAfter: m.GetHoldersAfter()}
		if err := req.Validate(); err != nil {
			return nil, err
		}
		got, err := h.backend.Get(ctx, req)
		return wire.GetResultToWire(got), err
	})
	wire.FitGet(resp)
	return resp, err
}

func (h *handler) List(ctx context.Context, m *semav1.ListRequest) (*semav1.ListResponse, error) {
	resp, err := serve(ctx, h, m, semav1.SemaClient.List, func() (*semav1.ListResponse, error) {
		req := ListRequest{Prefix: m.GetPrefix(), After: m.GetPageToken(), Limit: int(m.GetPageSize()), Stale: m.GetStale(), Line: int(m.GetLine()), Within: m.GetWithin(), Holders: int(m.GetHolders())}
		if err := req.Validate(); err != nil {
			return nil, err
		}
		page, err := h.backend.List(ctx, req)
		return &semav1.ListResponse{Infos: wire.InfosToWire(page.Infos), NextPageToken: page.Next, Lines: wire.LinesToWire(page.Lines), Holders: wire.HoldersToWire(page.Holders)}, err
	})
	wire.FitList(resp)
	return resp, err
}

func (h *handler) Status(ctx context.Context, m *semav1.StatusRequest) (*semav1.StatusResponse, error) {
	return serve(ctx, h, m, semav1.SemaClient.Status, func() (*semav1.StatusResponse, error) {
		st, err := h.backend.Status(ctx, StatusRequest{NodeOnly: m.GetNodeOnly()})
		return StatusToWire(st), err
	})
}
