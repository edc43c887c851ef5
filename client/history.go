package client

import (
	"context"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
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
