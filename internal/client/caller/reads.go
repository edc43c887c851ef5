package caller

import (
	"context"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// Get implements [wire.ClientAPI].
func (c *Caller) Get(ctx context.Context, req sema.GetRequest) (sema.GetResult, error) {
	if req.Holders > 0 {
		resp, _, err := unary(ctx, c, readCall, wire.GetRequestToWire(req), semav1.SemaClient.Get)
		return wire.GetResultFromWire(resp), err
	}
	call := &wire.Call{Method: wire.MethodGet, Name: req.Name, Stale: req.Stale, Line: req.Line, Token: req.Token}
	_, err := c.do(ctx, readCall, call, nil)
	return sema.GetResult{Info: call.Info, Line: call.Tickets}, err
}

// List implements [wire.ClientAPI].
func (c *Caller) List(ctx context.Context, req sema.ListRequest) (sema.ListResult, error) {
	m := wire.ListRequestToWire(req)
	if c.nodes.observed {
		resp, _, err := unary(ctx, c, readCall, m, semav1.SemaClient.List)
		return wire.ListResultFromWire(resp), err
	}
	page, _, err := unary(ctx, c, readCall, m, wire.List)
	if err != nil {
		return sema.ListResult{}, err
	}
	return *page, nil
}

// History implements [wire.ClientAPI].
func (c *Caller) History(ctx context.Context, req wire.HistoryRequest) (sema.History, error) {
	resp, _, err := callService(ctx, c, readCall, wire.HistoryRequestToWire(req), rpcclient.Services.History)
	return wire.HistoryFromWire(resp), err
}

// Rank implements [wire.ClientAPI].
func (c *Caller) Rank(ctx context.Context, req wire.RankRequest) (sema.Ranking, error) {
	resp, _, err := callService(ctx, c, readCall, wire.RankRequestToWire(req), rpcclient.Services.Rank)
	return wire.RankingFromWire(resp), err
}

// Deadlocks implements [wire.ClientAPI].
func (c *Caller) Deadlocks(ctx context.Context, req wire.DeadlocksRequest) ([]sema.Deadlock, error) {
	m := &semav1.DeadlocksRequest{Prefix: req.Prefix, Within: req.Within}
	resp, _, err := callService(ctx, c, readCall, m, rpcclient.Services.Deadlocks)
	return wire.DeadlocksFromWire(resp.GetDeadlocks()), err
}
