package dispatch

import (
	"context"
	"slices"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// History implements [wire.Backend]. It returns only the locks that have a name that the caller may read.
func (c *Caller) History(ctx context.Context, req wire.HistoryRequest) (sema.History, error) {
	t := target{name: req.Prefix, within: req.Within}
	return serve(ctx, c, cmdHistory, t, func(ctx context.Context, r *request) (sema.History, error) {
		if err := r.narrowHistory(&req); err != nil {
			return sema.History{}, err
		}
		page, err := route(ctx, r, req, node.History)
		c.redactHistory(&page)
		return page, err
	})
}

// Rank implements [wire.Backend]. It ranks only the names that the caller may read.
func (c *Caller) Rank(ctx context.Context, req wire.RankRequest) (sema.Ranking, error) {
	t := target{name: req.Prefix, within: req.Within}
	return serve(ctx, c, cmdRank, t, func(ctx context.Context, r *request) (sema.Ranking, error) {
		if err := r.narrowHistory(&req.HistoryRequest); err != nil {
			return sema.Ranking{}, err
		}
		ranking, err := route(ctx, r, req, node.Rank)
		// The totals of a partly readable prefix include other names. Without them, the rest are lower bounds.
		all := len(ranking.Names)
		ranking.Names = slices.DeleteFunc(ranking.Names, func(u sema.Usage) bool { return !c.mayRead(u.Name) })
		ranking.Approximate = ranking.Approximate || len(ranking.Names) < all
		return ranking, err
	})
}

// Deadlocks implements [wire.Backend]. It returns only the deadlocks that involve a name that the caller may read.
func (c *Caller) Deadlocks(ctx context.Context, req wire.DeadlocksRequest) ([]sema.Deadlock, error) {
	t := target{name: req.Prefix, within: req.Within}
	return serve(ctx, c, cmdDeadlocks, t, func(ctx context.Context, r *request) ([]sema.Deadlock, error) {
		if err := r.narrow(&req.Within); err != nil {
			return nil, err
		}
		deadlocks, err := route(ctx, r, req, node.Deadlocks)
		return c.redactDeadlocks(deadlocks), err
	})
}

// narrowHistory is like narrow. It also rejects a query for one name that the caller may not read, because an empty
// response would suggest that the name was never locked.
func (r *request) narrowHistory(req *wire.HistoryRequest) error {
	if req.Exact && req.Prefix != "" && r.auth != nil {
		if err := r.auth.id.May(r.command.right, req.Prefix); err != nil {
			r.logDenial(err)
			return err
		}
	}
	if r.auth != nil && len(req.Within) == 0 {
		// A summary can cover more than the query's prefix, so the node needs all readable prefixes. One exists, or the
		// request would have been denied.
		r.within, _ = r.auth.id.Within(r.command.right, "")
	}
	return r.narrow(&req.Within)
}

// redactHistory hides the names of multi-locks that the caller may not read.
func (c *Caller) redactHistory(page *sema.History) {
	if c.mayRead("") {
		return
	}
	for i := range page.Records {
		r := &page.Records[i]
		r.Parts = slices.Clone(r.Parts) // the backend may share them
		for j, p := range r.Parts {
			if !c.mayRead(p.Name) {
				r.Parts[j] = sema.Part{Name: sema.HiddenName}
			}
		}
	}
}

// readableName returns name, or [sema.HiddenName] if the caller may not read it.
func (c *Caller) readableName(name string) string {
	if c.mayRead(name) {
		return name
	}
	return sema.HiddenName
}

// redactDeadlocks returns the deadlocks without the names that the caller may not read, and without the owners that
// it could not find by reading a name. It does not modify its argument.
func (c *Caller) redactDeadlocks(deadlocks []sema.Deadlock) []sema.Deadlock {
	if len(deadlocks) == 0 || c.mayRead("") {
		return deadlocks
	}
	redacted := make([]sema.Deadlock, len(deadlocks))
	for i, d := range deadlocks {
		redacted[i].Since = d.Since
		for _, w := range d.Waiters {
			shown := sema.DeadlockWaiter{Owner: SomebodyElse, WaitingFor: c.readableName(w.WaitingFor)}
			if c.mayRead(w.WaitingFor) || slices.ContainsFunc(w.Holds, c.mayRead) {
				shown.Owner = w.Owner
			}
			for _, name := range w.Holds {
				shown.Holds = append(shown.Holds, c.readableName(name))
			}
			redacted[i].Waiters = append(redacted[i].Waiters, shown)
		}
	}
	return redacted
}
