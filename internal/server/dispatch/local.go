package dispatch

import (
	"context"
	"io"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// node executes authorized requests. It is either this node (local) or the leader (remote).
type node interface {
	// Do executes a call. It stores the response in the call, but returns the error.
	Do(ctx context.Context, call *wire.Call, onPosition func(sema.Place)) error
	TouchAll(context.Context, wire.TouchAllRequest) ([]wire.TouchOutcome, error)
	ForceRelease(context.Context, wire.ForceReleaseRequest) (sema.Info, error)
	Get(context.Context, sema.GetRequest) (sema.GetResult, error)
	List(context.Context, sema.ListRequest) (sema.ListResult, error)
	Status(context.Context, wire.StatusRequest) (sema.ClusterStatus, error)
	Revoke(context.Context, wire.RevokeRequest) (sema.Info, error)
	SetLimit(context.Context, wire.LimitRequest) (sema.LimitChange, error)
	Limits(context.Context, wire.LimitsRequest) ([]sema.Limit, error)
	CountHolds(context.Context, wire.HoldsRequest) (wire.HoldsPage, error)
	EndHolds(context.Context, wire.HoldsRequest) (wire.HoldsPage, error)
	History(context.Context, wire.HistoryRequest) (sema.History, error)
	Rank(context.Context, wire.RankRequest) (sema.Ranking, error)
	Deadlocks(context.Context, wire.DeadlocksRequest) ([]sema.Deadlock, error)
	Join(context.Context, wire.JoinRequest) (index uint64, err error)
	Member(ctx context.Context, id string) (name string, err error)
	Remove(context.Context, wire.RemoveRequest) error
	TransferLeadership(ctx context.Context, id string) (leader string, err error)
	Save(context.Context, sema.SaveRequest, io.Writer) error
}

// local is this node's backend.
type local struct{ wire.Backend }

// knowsAttempt reports whether an earlier request with this attempt is known to have taken effect. A limit must not
// reject such a request, because its caller would conclude that it neither waits for the lock nor holds it. The Retry
// flag is not enough: proxies, and HTTP clients that continue a wait, repeat a request without it.
func (d *Dispatcher) knowsAttempt(name string, attempt sema.Attempt) bool {
	return attempt.Seq != 0 && d.cfg.Backend.KnowsAttempt(name, attempt)
}

// isDecided reports whether the log already has the attempt's result.
func (d *Dispatcher) isDecided(name string, attempt sema.Attempt) bool {
	return d.knowsAttempt(name, attempt) && !d.cfg.Backend.IsQueued(attempt)
}

// Do validates the call and executes it.
func (l local) Do(ctx context.Context, c *wire.Call, onPosition func(sema.Place)) (err error) {
	switch c.Method {
	case wire.MethodAcquire:
		req := c.AcquireRequest()
		if err = req.Validate(); err == nil {
			c.Info, err = l.Acquire(ctx, req)
		}
	case wire.MethodWait:
		req := c.AcquireRequest()
		if err = req.ValidateWait(); err == nil {
			c.Info, err = l.Wait(ctx, req, onPosition)
		}
	case wire.MethodTouch:
		req := wire.TouchRequest{Name: c.Name, Token: c.Token, Attempt: c.Attempt, Account: c.Account}
		if err = req.Validate(); err == nil {
			c.Info, err = l.Touch(ctx, req)
		}
	case wire.MethodRelease:
		req := wire.ReleaseRequest{Name: c.Name, Token: c.Token, Attempt: c.Attempt, Account: c.Account}
		if err = req.Validate(); err == nil {
			c.Released, err = l.Release(ctx, req)
		}
	case wire.MethodGet:
		req := sema.GetRequest{Name: c.Name, Stale: c.Stale, Line: c.Line, Token: c.Token}
		if err = req.Validate(); err == nil {
			var got sema.GetResult
			got, err = l.Get(ctx, req)
			c.Info = got.Info
			c.Tickets = got.Line
		}
	case wire.MethodSwap:
		err = l.swap(ctx, c)
	}
	return err
}
