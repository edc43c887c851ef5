package caller

import (
	"context"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// SetLimit sends the same attempt in all tries, so the request takes effect at most once. If req has no attempt,
// SetLimit allocates one.
func (c *Caller) SetLimit(ctx context.Context, req wire.LimitRequest) (sema.LimitChange, error) {
	if err := req.Validate(); err != nil {
		return sema.LimitChange{}, err
	}
	return atMostOnce(c, req.Attempt, func(attempt sema.Attempt) (sema.LimitChange, bool, error) {
		req.Attempt = attempt
		resp, maybeApplied, err := callService(ctx, c, writeCall, wire.LimitRequestToWire(req), rpcclient.Services.SetLimit)
		return wire.LimitChangeFromWire(resp), maybeApplied, err
	})
}

// Limits implements [wire.ClientAPI].
func (c *Caller) Limits(ctx context.Context, req wire.LimitsRequest) ([]sema.Limit, error) {
	resp, _, err := callService(ctx, c, readCall, &semav1.ListLimitsRequest{Prefix: req.Prefix, Within: req.Within},
		rpcclient.Services.ListLimits)
	return wire.LimitsFromWire(resp), err
}
