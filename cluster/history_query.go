package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster/internal/history"
	"github.com/semanode/sema/cluster/internal/member"
	"github.com/semanode/sema/internal/core/apierror"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

const (
	// peerHistoryTimeout is how long a leader with gaps in its history waits for the other nodes.
	peerHistoryTimeout = 2 * time.Second
	appliedPollPeriod  = 10 * time.Millisecond
)

// History implements [wire.Backend].
func (b backend) History(ctx context.Context, req wire.HistoryRequest) (sema.History, error) {
	if err := req.Validate(); err != nil {
		return sema.History{}, err
	}
	return historyQuery[sema.History]{
		local: func() (sema.History, error) { return b.history.History(ctx, req.HistoryQuery, req.Within) },
		remote: func(ctx context.Context, peer semav1.HistorianClient, req wire.HistoryRequest) (sema.History, error) {
			m, err := peer.History(ctx, wire.HistoryRequestToWire(req))
			return wire.HistoryFromWire(m), err
		},
		gaps: func(h sema.History) []sema.HistoryGap { return h.Coverage.Gaps },
	}.run(ctx, b, req)
}

// Rank implements [wire.Backend].
func (b backend) Rank(ctx context.Context, req wire.RankRequest) (sema.Ranking, error) {
	if err := req.Validate(); err != nil {
		return sema.Ranking{}, err
	}
	return historyQuery[sema.Ranking]{
		local: func() (sema.Ranking, error) { return b.history.Rank(ctx, req.HistoryQuery, req.Within, req.By) },
		remote: func(ctx context.Context, peer semav1.HistorianClient, filter wire.HistoryRequest) (sema.Ranking, error) {
			m, err := peer.Rank(ctx, wire.RankRequestToWire(wire.RankRequest{HistoryRequest: filter, By: req.By}))
			return wire.RankingFromWire(m), err
		},
		gaps: func(r sema.Ranking) []sema.HistoryGap { return r.Coverage.Gaps },
	}.run(ctx, b, req.HistoryRequest)
}

// A historyQuery reads a result from this node's history or from that of another node.
type historyQuery[Result any] struct {
	local  func() (Result, error)
	remote func(context.Context, semav1.HistorianClient, wire.HistoryRequest) (Result, error)
	gaps   func(Result) []sema.HistoryGap
}

// run returns this node's result unless it leads and has gaps that another node may not have.
func (q historyQuery[Result]) run(ctx context.Context, b backend, req wire.HistoryRequest) (result Result, err error) {
	if req.MinIndex != 0 {
		if err := b.awaitApplied(ctx, req.MinIndex); err != nil {
			return result, err
		}
	}
	if req.Stale || req.MinIndex != 0 {
		return q.local()
	}
	if _, err := b.barrier(ctx); err != nil {
		return result, err
	}
	req.MinIndex = b.machine.Progress().Index
	result, err = q.local()
	onlyThisNode := func(g sema.HistoryGap) bool {
		return g.Reason != "retention" && g.Reason != "restore" && !isSummarized(g)
	}
	if err != nil || !slices.ContainsFunc(q.gaps(result), onlyThisNode) {
		return result, err
	}
	// Results are not merged, because each node summarizes different locks.
	ids, others := q.readPeers(ctx, b, req)
	for _, other := range others {
		if covers(q.gaps(result), q.gaps(other)) && !covers(q.gaps(other), q.gaps(result)) {
			result = other
		}
	}
	for i, other := range others {
		for j, g := range q.gaps(result) {
			overlaps := func(o sema.HistoryGap) bool { return !o.From.After(g.To) && !g.From.After(o.To) }
			if !isSummarized(g) && !slices.ContainsFunc(q.gaps(other), overlaps) {
				q.gaps(result)[j].RecordedBy = ids[i]
			}
		}
	}
	return result, nil
}

// isSummarized reports whether a gap only hides summaries from the caller. Every node has such gaps, and they differ
// between pages, so they must not decide which node responds.
func isSummarized(g sema.HistoryGap) bool { return g.Reason == history.ReasonSummarized }

// covers reports whether each of the inner gaps lies within one of the outer ones. It ignores hidden summaries.
func covers(outer, inner []sema.HistoryGap) bool {
	return !slices.ContainsFunc(inner, func(g sema.HistoryGap) bool {
		contains := func(o sema.HistoryGap) bool { return !isSummarized(o) && !g.From.Before(o.From) && !g.To.After(o.To) }
		return !isSummarized(g) && !slices.ContainsFunc(outer, contains)
	})
}

// readPeers returns the results of the other nodes that respond in time, in the order of the membership, so that the
// pages of a query come from one node. It leaves half of the caller's time for the response.
func (q historyQuery[Result]) readPeers(ctx context.Context, b backend, req wire.HistoryRequest) (ids []string, results []Result) {
	timeout := peerHistoryTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(metadata.NewOutgoingContext(ctx, metadata.Pairs(wire.ForwardedKey, b.cfg.ID)), timeout)
	defer cancel()
	servers := b.membership.latest().Servers
	responses := make([]*Result, len(servers))
	var wg sync.WaitGroup
	for i, server := range servers {
		if server.ID == b.record.serverID() {
			continue
		}
		wg.Go(func() { // on an error, the caller reports its own gaps
			if conn, err := peerConn(ctx, b.peers, peerOf(server)); err == nil {
				if result, err := q.remote(ctx, semav1.NewHistorianClient(conn), req); err == nil {
					responses[i] = &result
				}
			}
		})
	}
	wg.Wait()
	for i, result := range responses {
		if result != nil {
			ids = append(ids, member.NodeID(servers[i].ID))
			results = append(results, *result)
		}
	}
	return ids, results
}

// awaitApplied waits for at most peerHistoryTimeout until the state machine has applied an entry.
func (n *Node) awaitApplied(ctx context.Context, index uint64) error {
	ctx, cancel := context.WithTimeout(ctx, peerHistoryTimeout)
	defer cancel()
	for n.machine.Progress().Index < index {
		if !wakeup.Sleep(ctx, appliedPollPeriod) {
			return apierror.FromContext(ctx)
		}
	}
	return nil
}
