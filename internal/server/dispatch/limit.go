package dispatch

import (
	"context"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// SetLimit implements [wire.Backend].
func (c *Caller) SetLimit(ctx context.Context, req wire.LimitRequest) (sema.LimitChange, error) {
	return serve(ctx, c, cmdSetLimit, target{name: req.Name}, func(ctx context.Context, r *request) (sema.LimitChange, error) {
		r.details = []any{"name", req.Name, "owner", req.Owner}
		if req.Permits != nil {
			r.details = append(r.details, "limit", *req.Permits)
		}
		if req.Clear {
			r.details = append(r.details, "clear", true)
		}
		change, err := route(ctx, r, req, node.SetLimit)
		if change.Repeated {
			r.details = append(r.details, "repeated", true)
		}
		if !c.mayRead(req.Name) {
			change.Previous = withoutOwner(change.Previous)
		}
		return change, err
	})
}

// Limits implements [wire.Backend]. It lists only the names that the caller may read.
func (c *Caller) Limits(ctx context.Context, req wire.LimitsRequest) ([]sema.Limit, error) {
	t := target{name: req.Prefix, within: req.Within}
	return serve(ctx, c, cmdLimits, t, func(ctx context.Context, r *request) ([]sema.Limit, error) {
		if err := r.narrow(&req.Within); err != nil {
			return nil, err
		}
		return route(ctx, r, req, node.Limits)
	})
}

// withoutOwner returns a limit as a caller sees it that may not read its name. The rest stays, because it explains why
// that caller has to wait. l may be nil.
func withoutOwner(l *sema.Limit) *sema.Limit {
	if l == nil {
		return nil
	}
	redacted := *l
	redacted.Owner = SomebodyElse
	return &redacted
}
