package historycmd

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/internal/wire"
)

// source is the part of a client that the command uses.
type source interface {
	History(context.Context, sema.HistoryQuery) (sema.History, error)
	Rank(context.Context, sema.HistoryQuery, sema.RankBy) (sema.Ranking, error)
}

// A reader runs one query.
type reader struct {
	source     source
	request    func(func(context.Context) error) error // runs one request with its time limit
	leaderWait time.Duration                           // how long to wait for the leader before reading any node
	stderr     io.Writer

	leaderless bool // the leader did not respond, so the result is stale
	mixed      bool // the pages came from different nodes
}

// run reads the result of a query and prints it.
func (r *reader) run(q query, p output.Printer) error {
	if q.by == "" {
		h, err := r.history(q)
		if err != nil {
			return err
		}
		if len(h.Records) == 0 && len(h.Summaries) == 0 {
			defer output.HintWildcard(r.stderr, q.Prefix)
		}
		return report{q, r.leaderless, r.mixed, h.Coverage}.printHistory(p, h)
	}
	by, err := wire.ParseRankBy(q.by)
	if err != nil {
		return err
	}
	ranking, err := readPage(r, q.page(0), func(ctx context.Context, page sema.HistoryQuery) (sema.Ranking, error) {
		return r.source.Rank(ctx, page, by)
	})
	if err != nil {
		return err
	}
	if len(ranking.Names) == 0 {
		defer output.HintWildcard(r.stderr, q.Prefix)
	}
	return report{q, r.leaderless, false, ranking.Coverage}.printRanking(p, ranking)
}

// history reads pages up to the query's limit, and joins them.
func (r *reader) history(q query) (all sema.History, err error) {
	for {
		page, err := readPage(r, q.page(len(all.Records)+len(all.Summaries)), r.source.History)
		if err != nil {
			return all, err
		}
		all.Records = append(all.Records, page.Records...)
		all.Summaries = append(all.Summaries, page.Summaries...)
		if q.After != "" && page.Coverage.Node != all.Coverage.Node {
			r.mixed = true
		}
		all.Coverage.Node = page.Coverage.Node
		all.Coverage.Rules = page.Coverage.Rules
		all.Next = page.Next
		for _, gap := range page.Coverage.Gaps { // a later page may find a damaged file
			all.Coverage.Gaps = addGap(all.Coverage.Gaps, gap)
		}
		limitReached := q.Limit != 0 && len(all.Records)+len(all.Summaries) >= q.Limit
		if page.Next == "" || limitReached {
			return all, nil
		}
		q.After = page.Next
	}
}

// addGap inserts a gap in order, or extends the one that an earlier page reported.
func addGap(gaps []sema.HistoryGap, gap sema.HistoryGap) []sema.HistoryGap {
	i := slices.IndexFunc(gaps, func(g sema.HistoryGap) bool { return g.From.Equal(gap.From) && g.Reason == gap.Reason })
	if i < 0 {
		gaps = append(gaps, gap)
		slices.SortStableFunc(gaps, func(a, b sema.HistoryGap) int { return a.From.Compare(b.From) })
	} else if gap.To.After(gaps[i].To) {
		gaps[i].To = gap.To
	}
	return gaps
}

// readPage makes one request. If the leader does not respond to the request for the first page, that page and the
// following ones are read from any node.
func readPage[Page any](r *reader, q sema.HistoryQuery,
	read func(context.Context, sema.HistoryQuery) (Page, error)) (page Page, err error) {

	err = r.request(func(ctx context.Context) (err error) {
		if !q.Stale && q.After == "" {
			short, cancel := context.WithTimeout(ctx, r.leaderWait)
			defer cancel()
			if page, err = read(short, q); !errors.Is(err, sema.ErrNoLeader) || ctx.Err() != nil {
				return err
			}
			r.leaderless = true
		}
		q.Stale = q.Stale || r.leaderless
		page, err = read(ctx, q)
		return err
	})
	return page, err
}
