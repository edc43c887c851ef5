package client

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport/semav1"
)

var _ wire.Swapper = (*caller)(nil)

// Swap implements [wire.Swapper]. All tries carry the same attempt, so the request takes effect at most once. If req
// has no attempt, Swap allocates one.
func (c *caller) Swap(ctx context.Context, req wire.SwapRequest) (wire.SwapResult, error) {
	if err := (wire.SwapRequest{Steps: req.Steps}).Validate(); err != nil {
		return wire.SwapResult{}, err
	}
	if req.Attempt.Client.IsZero() {
		attempt := c.swaps.Begin()
		defer attempt.End()
		req.Attempt = attempt.Attempt
	}
	call := newCall(wire.SwapRequest{Steps: req.Steps, Attempt: req.Attempt, Retry: req.Retry}.Call())
	defer calls.Put(call)
	has := func(a wire.SwapAction) bool {
		return slices.ContainsFunc(req.Steps, func(s wire.SwapStep) bool { return s.Action == a })
	}
	kind := renewCall // an extension may begin with a swap that only reads
	if has(wire.SwapGrant) && !has(wire.SwapSetTTL) {
		kind = writeCall
	}
	if _, err := c.do(ctx, kind, call, nil); err != nil {
		return wire.SwapResult{}, err
	}
	return *call.Swapped, nil
}

// unarySwap sends a Swap to a node that has no multiplexed stream.
func unarySwap(ctx context.Context, n *node, call *wire.Call, opts ...grpc.CallOption) wire.Answer {
	service, err := serviceOf(n, semav1.NewSwapperClient)
	if err != nil {
		return wire.Answer{Err: err}
	}
	return call.UnarySwap(ctx, service, opts...)
}
