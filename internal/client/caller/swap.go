package caller

import (
	"context"
	"slices"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// Swap implements [wire.ClientAPI]. All tries carry the same attempt, so the request takes effect at most once. If req
// has no attempt, Swap allocates one.
func (c *Caller) Swap(ctx context.Context, req wire.SwapRequest) (wire.SwapResult, error) {
	if err := (wire.SwapRequest{Steps: req.Steps}).Validate(); err != nil {
		return wire.SwapResult{}, err
	}
	return atMostOnce(c, req.Attempt, func(attempt sema.Attempt) (wire.SwapResult, bool, error) {
		req.Attempt = attempt
		return c.sendSwap(ctx, req)
	})
}

// sendSwap sends one attempt. With an error, maybeApplied reports whether an earlier try may have taken effect.
func (c *Caller) sendSwap(ctx context.Context, req wire.SwapRequest) (result wire.SwapResult, maybeApplied bool, err error) {
	call := newCall(wire.SwapRequest{Steps: req.Steps, Attempt: req.Attempt, Retry: req.Retry}.Call())
	defer calls.Put(call)
	has := func(a wire.SwapAction) bool {
		return slices.ContainsFunc(req.Steps, func(s wire.SwapStep) bool { return s.Action == a })
	}
	kind := renewCall // an extension may begin with a swap that only reads
	if has(wire.SwapGrant) && !has(wire.SwapSetTTL) {
		kind = writeCall
	}
	maybeApplied, err = c.do(ctx, kind, call, nil)
	if err != nil {
		return wire.SwapResult{}, maybeApplied, err
	}
	return *call.Swapped, maybeApplied, nil
}
