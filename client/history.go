package client

import (
	"context"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// History returns one page of the past and present locks that match q, among those that the caller may read. To read
// the next page, set q.After to the result's Next.
//
// A lock without a record may still have existed: check the result's summaries and gaps.
func (c *Client) History(ctx context.Context, q sema.HistoryQuery) (sema.History, error) {
	req := wire.HistoryRequest{HistoryQuery: q}
	if err := req.Validate(); err != nil {
		return sema.History{}, err
	}
	return c.caller.History(ctx, req)
}

// Rank returns the q.Limit names with the highest totals among the locks that match q. It ignores q.After, and returns
// the same errors as [Client.History].
func (c *Client) Rank(ctx context.Context, q sema.HistoryQuery, by sema.RankBy) (sema.Ranking, error) {
	req := wire.RankRequest{HistoryRequest: wire.HistoryRequest{HistoryQuery: q}, By: by}
	if err := req.Validate(); err != nil {
		return sema.Ranking{}, err
	}
	return c.caller.Rank(ctx, req)
}

// Deadlocks returns the deadlocks that the leader currently suspects and that involve a name with the given prefix.
func (c *Client) Deadlocks(ctx context.Context, prefix string) ([]sema.Deadlock, error) {
	req := wire.DeadlocksRequest{Prefix: prefix}
	if err := req.Validate(); err != nil {
		return nil, err
	}
	return c.caller.Deadlocks(ctx, req)
}

func (c *caller) History(ctx context.Context, req wire.HistoryRequest) (sema.History, error) {
	resp, _, err := callService(ctx, c, readCall, wire.HistoryRequestToWire(req), rpcclient.Services.History)
	return wire.HistoryFromWire(resp), err
}

func (c *caller) Rank(ctx context.Context, req wire.RankRequest) (sema.Ranking, error) {
	resp, _, err := callService(ctx, c, readCall, wire.RankRequestToWire(req), rpcclient.Services.Rank)
	return wire.RankingFromWire(resp), err
}

func (c *caller) Deadlocks(ctx context.Context, req wire.DeadlocksRequest) ([]sema.Deadlock, error) {
	m := &semav1.DeadlocksRequest{Prefix: req.Prefix, Within: req.Within}
	resp, _, err := callService(ctx, c, readCall, m, rpcclient.Services.Deadlocks)
	return wire.DeadlocksFromWire(resp.GetDeadlocks()), err
}
