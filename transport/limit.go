package transport

import (
	"context"

	"google.golang.org/grpc"

	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

func (h *handler) SetLimit(ctx context.Context, m *semav1.SetLimitRequest) (*semav1.SetLimitResponse, error) {
	ctx, c := h.caller(ctx)
	req, err := wire.LimitRequestFromWire(m)
	if err != nil {
		return respond[semav1.SetLimitResponse](ctx, h, c, nil, c.Reject(ctx, semav1.Limiter_SetLimit_FullMethodName, err))
	}
	change, err := c.SetLimit(ctx, req)
	return respond(ctx, h, c, wire.LimitChangeToWire(change), err)
}

func (h *handler) ListLimits(ctx context.Context, m *semav1.ListLimitsRequest) (*semav1.ListLimitsResponse, error) {
	ctx, c := h.caller(ctx)
	limits, err := c.Limits(ctx, wire.LimitsRequest{Prefix: m.GetPrefix(), Within: m.GetWithin()})
	return respond(ctx, h, c, wire.LimitsToWire(limits), err)
}

// SetLimit implements semav1.LimiterClient.
func (l *Local) SetLimit(ctx context.Context, m *semav1.SetLimitRequest, _ ...grpc.CallOption) (*semav1.SetLimitResponse, error) {
	return l.handler.SetLimit(ctx, m)
}

// ListLimits implements semav1.LimiterClient.
func (l *Local) ListLimits(ctx context.Context, m *semav1.ListLimitsRequest, _ ...grpc.CallOption) (*semav1.ListLimitsResponse, error) {
	return l.handler.ListLimits(ctx, m)
}
