package transport

import (
	"context"

	"go.opentelemetry.io/otel/attribute" // later ones call these attributes otherwise
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport/semav1"
)

// Clients begin traces. A node adds spans to those that its callers have sampled, and begins none,
// so a call that is not traced costs nothing. The caller's span comes as "traceparent" (W3C) in the
// metadata. Calls of an exchange share their metadata, so each has a field for it: see [TraceOf].

// tracing adds a node's spans to the traces of its callers.
type tracing struct{ trace.Tracer }

func (t tracing) interceptors() (i interceptors) {
	if t.Tracer == nil {
		return i
	}
	return interceptors{[]grpc.UnaryServerInterceptor{t.unary}, []grpc.StreamServerInterceptor{t.stream}}
}

// unary is a [grpc.UnaryServerInterceptor].
func (t tracing) unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	ctx, span := t.begin(wire.FromTraceparent(ctx), info.FullMethod)
	resp, err := handle(ctx, req)
	if span != nil {
		EndCall(span, err)
	}
	return resp, err
}

// stream is a [grpc.StreamServerInterceptor]. Only waits have a span.
func (t tracing) stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	if info.FullMethod != semav1.Sema_Wait_FullMethodName {
		return handle(srv, stream)
	}
	ctx, span := t.begin(wire.FromTraceparent(stream.Context()), info.FullMethod)
	if span == nil {
		return handle(srv, stream)
	}
	err := handle(srv, endingStream{stream, ctx})
	EndCall(span, err)
	return err
}

// begin starts a span in the trace of ctx. The span is nil if ctx is not traced.
func (t tracing) begin(ctx context.Context, method string) (context.Context, trace.Span) {
	if t.Tracer == nil || !trace.SpanContextFromContext(ctx).IsSampled() {
		return ctx, nil
	}
	return t.Start(ctx, method[1:], trace.WithSpanKind(trace.SpanKindServer), CallAttributes(method))
}

// hop starts the span of passing a call on to the leader.
func (t tracing) hop(ctx context.Context, to sema.Leader, request any) (context.Context, trace.Span) {
	if t.Tracer == nil || !trace.SpanContextFromContext(ctx).IsSampled() {
		return ctx, nil
	}
	ctx, span := t.Start(ctx, "pass on", trace.WithSpanKind(trace.SpanKindClient), CallAttributes(MethodOf(request)),
		trace.WithAttributes(attribute.String("sema.leader", to.ID)))
	return WithTraceparent(ctx), span
}

// continueTrace starts the span of a call in an exchange, if its caller traces it.
func (call *serverCall) continueTrace(t tracing) {
	if len(call.Trace) == 0 || t.Tracer == nil {
		return
	}
	_, call.Span = t.begin(wire.WithTrace(context.Background(), call.Trace), call.Method.FullName())
}

// endTraces ends the spans of calls whose answers are about to be sent.
func endTraces(batch []*serverCall) {
	for _, call := range batch {
		if call.Span != nil {
			EndCall(call.Span, call.Err)
		}
	}
}
