package client

import (
	"context"
	"path"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/semanode/sema/internal/wire"
)

// startSpan starts the span that covers all tries of a call. The span is nil if the call is not traced.
func (c *caller) startSpan(ctx context.Context, fullMethod string) (context.Context, trace.Span) {
	if c.tracer == nil {
		return ctx, nil
	}
	ctx, span := c.tracer.Start(ctx, "sema/"+path.Base(fullMethod),
		trace.WithSpanKind(trace.SpanKindClient), wire.CallAttributes(fullMethod))
	if !span.SpanContext().IsSampled() {
		return ctx, nil
	}
	return ctx, span
}

func traceFailedTry(ctx context.Context, n *node, err error) {
	if span := trace.SpanFromContext(ctx); span.IsRecording() {
		span.AddEvent("try failed", trace.WithAttributes(attribute.String("endpoint", n.addr), attribute.String("error", err.Error())))
	}
}
