package dispatch

import (
	"context"
	"errors"
	"slices"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/core/apierror"
	"github.com/semanode/sema/internal/wire"
)

// TouchAll implements [wire.Backend]. It renews the locks that the caller may renew, and reports the
// others as denied. Otherwise a client that loses one permission would lose all of its locks.
func (c *Caller) TouchAll(ctx context.Context, req wire.TouchAllRequest) ([]wire.TouchOutcome, error) {
	t := target{items: len(req.Holds), attempt: &req.Attempt, byToken: true}
	return serve(ctx, c, cmdTouchAll, t, func(ctx context.Context, r *request) ([]wire.TouchOutcome, error) {
		if err := req.Validate(); err != nil {
			return nil, err
		}
		req.Account = r.account
		denied := func(h wire.HoldID) bool { return r.auth != nil && !r.auth.id.Has(r.command.right, h.Name) }
		first := slices.IndexFunc(req.Holds, denied)
		if first < 0 {
			return route(ctx, r, req, node.TouchAll)
		}
		all := req.Holds
		r.logDenial(r.auth.id.May(r.command.right, all[first].Name))
		var renewed []wire.TouchOutcome
		if req.Holds = slices.DeleteFunc(slices.Clone(all), denied); len(req.Holds) > 0 {
			var err error
			if renewed, err = route(ctx, r, req, node.TouchAll); err != nil {
				return nil, err
			}
			if len(renewed) != len(req.Holds) {
				return nil, errOutcomes
			}
		}
		outcomes := make([]wire.TouchOutcome, len(all))
		for i, h := range all {
			if denied(h) {
				outcomes[i].Err = sema.ErrDenied
			} else {
				outcomes[i] = renewed[0]
				renewed = renewed[1:]
			}
		}
		return outcomes, nil
	})
}

var errOutcomes = &sema.OutcomeUnknownError{Cause: errors.New("the response does not have one result per lock")}

// ForceRelease implements [wire.Backend].
func (c *Caller) ForceRelease(ctx context.Context, req wire.ForceReleaseRequest) (sema.Info, error) {
	return serve(ctx, c, cmdForceRelease, target{name: req.Name}, func(ctx context.Context, r *request) (sema.Info, error) {
		info, err := route(ctx, r, req, node.ForceRelease)
		r.details = []any{"name", req.Name, "token", req.Token}
		if err == nil {
			r.details = append(r.details, "owner", info.Owner)
		}
		c.redactTaken(&info)
		return info, err
	})
}

// Revoke implements [wire.Backend]. The permission on any one name of a multi-lock is enough.
func (c *Caller) Revoke(ctx context.Context, req wire.RevokeRequest) (sema.Info, error) {
	return serve(ctx, c, cmdRevoke, target{name: req.Name}, func(ctx context.Context, r *request) (sema.Info, error) {
		info, err := route(ctx, r, req, node.Revoke)
		r.details = []any{"name", req.Name, "token", req.Token, "grace", req.Grace.String()}
		if err == nil {
			r.details = append(r.details, "owner", info.Owner)
		}
		c.redactTaken(&info)
		return info, err
	})
}

// CountHolds implements [wire.Backend].
func (c *Caller) CountHolds(ctx context.Context, req wire.HoldsRequest) (wire.HoldsPage, error) {
	return serve(ctx, c, cmdCountHolds, target{name: req.Prefix}, routed(req, node.CountHolds))
}

// EndHolds implements [wire.Backend].
func (c *Caller) EndHolds(ctx context.Context, req wire.HoldsRequest) (wire.HoldsPage, error) {
	return serve(ctx, c, cmdEndHolds, target{name: req.Prefix}, func(ctx context.Context, r *request) (wire.HoldsPage, error) {
		r.details = []any{"prefix", req.Prefix}
		if req.UpTo == 0 {
			return wire.HoldsPage{}, &sema.InvalidError{Field: "up_to", Value: "0",
				Limit: "the highest token to release, as returned by CountHolds"}
		}
		page, err := route(ctx, r, req, node.EndHolds)
		if err == nil {
			r.details = append(r.details, "holds", page.Holds)
		}
		return page, err
	})
}

// Get implements [wire.Backend].
func (c *Caller) Get(ctx context.Context, req sema.GetRequest) (sema.GetResult, error) {
	got, err := serve(ctx, c, cmdGet, target{name: req.Name, immediate: req.Stale}, routed(req, node.Get))
	c.hideNames(&got.Info)
	c.hideAllNames(got.Holders, got.Reservations)
	c.hideWaiterNames(got.Line)
	got.Deadlocks = c.redactDeadlocks(got.Deadlocks)
	return got, err
}

// List implements [wire.Backend]. It lists only the names that the caller may read.
func (c *Caller) List(ctx context.Context, req sema.ListRequest) (sema.ListResult, error) {
	t := target{name: req.Prefix, within: req.Within, immediate: req.Stale}
	return serve(ctx, c, cmdList, t, func(ctx context.Context, r *request) (sema.ListResult, error) {
		if err := r.narrow(&req.Within); err != nil {
			return sema.ListResult{}, err
		}
		page, err := route(ctx, r, req, node.List)
		c.hideAllNames(page.Infos, nil)
		for _, holders := range page.Holders {
			c.hideAllNames(holders, nil)
		}
		for _, reservations := range page.Reservations {
			c.hideAllNames(nil, reservations)
		}
		for _, queue := range page.Lines {
			c.hideWaiterNames(queue)
		}
		return page, err
	})
}

// Watch implements [wire.Backend]. It reports only the names that the caller may read. It ends when
// those change, and with [sema.ErrClosed] when the node stops.
func (c *Caller) Watch(ctx context.Context, req wire.WatchRequest, send func(wire.EncodedChange) error) error {
	t := target{name: req.Prefix, within: req.Within, immediate: true} // watches have their own budget
	return c.serveStream(ctx, cmdWatch, t, func(ctx context.Context, r *request) error {
		if err := r.narrow(&req.Within); err != nil {
			return err
		}
		if err := req.Validate(); err != nil {
			return err
		}
		release, err := c.d.cfg.Waits.reserveWatch(req)
		if err != nil {
			return err
		}
		defer release()
		return c.d.cfg.Backend.Watch(ctx, req, func(change wire.EncodedChange) error {
			if ctx.Err() != nil {
				return apierror.FromContext(ctx)
			}
			return send(c.redactChange(change))
		})
	})
}

// narrow replaces the requested prefixes with those that the caller may read.
func (r *request) narrow(within *[]string) error {
	if err := wire.ValidateWithin(*within); err != nil { // r.within is sorted only if they were
		return err
	}
	if r.auth != nil {
		*within = r.within
	}
	return nil
}
