package wire

import (
	"context"
	"strings"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.37.0" // later ones call these attributes otherwise
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// TracerName is the instrumentation scope of this module's spans.
const TracerName = "github.com/semanode/sema"

// TraceBytes is the length of a [Call]'s Trace: the trace ID, span ID and flags of a W3C
// traceparent.
const TraceBytes = 16 + 8 + 1

// TraceOf encodes the span of ctx for [Call].Trace. It returns nil if ctx has no sampled span.
func TraceOf(ctx context.Context) []byte {
	sc := trace.SpanContextFromContext(ctx)
	if !sc.IsSampled() || !sc.IsValid() {
		return nil
	}
	traceID := sc.TraceID()
	spanID := sc.SpanID()
	b := make([]byte, 0, TraceBytes)
	b = append(b, traceID[:]...)
	b = append(b, spanID[:]...)
	return append(b, byte(sc.TraceFlags()))
}

// WithTrace is the inverse of [TraceOf]: it returns ctx with the caller's span, if there is one.
func WithTrace(ctx context.Context, b []byte) context.Context {
	if len(b) != TraceBytes {
		return ctx
	}
	return trace.ContextWithRemoteSpanContext(ctx, trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: trace.TraceID(b[:16]), SpanID: trace.SpanID(b[16:24]), TraceFlags: trace.TraceFlags(b[24]), Remote: true}))
}

// WithTraceparent adds the span of ctx to its outgoing metadata, if the span is sampled.
func WithTraceparent(ctx context.Context) context.Context {
	if !trace.SpanContextFromContext(ctx).IsSampled() {
		return ctx
	}
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	for key, value := range carrier {
		ctx = metadata.AppendToOutgoingContext(ctx, key, value)
	}
	return ctx
}

// FromTraceparent returns ctx with the caller's span, which is in the incoming metadata.
func FromTraceparent(ctx context.Context) context.Context {
	carrier := propagation.MapCarrier{}
	for _, key := range (propagation.TraceContext{}).Fields() {
		if values := metadata.ValueFromIncomingContext(ctx, key); len(values) > 0 {
			carrier[key] = values[0]
		}
	}
	if len(carrier) == 0 {
		return ctx
	}
	return propagation.TraceContext{}.Extract(ctx, carrier)
}

// CallAttributes returns the attributes of a call's span, following OpenTelemetry's conventions.
// fullMethod is the full gRPC name, such as "/sema.v1.Sema/Acquire".
func CallAttributes(fullMethod string) trace.SpanStartOption {
	service, method, _ := strings.Cut(strings.TrimPrefix(fullMethod, "/"), "/")
	return trace.WithAttributes(semconv.RPCSystemGRPC, semconv.RPCService(service), semconv.RPCMethod(method))
}

// MethodOf returns the full gRPC method name for a request message.
func MethodOf(request any) string {
	m, ok := request.(proto.Message)
	if !ok {
		return "unknown"
	}
	desc := m.ProtoReflect().Descriptor()
	method := strings.TrimSuffix(string(desc.Name()), "Request")
	if services := desc.ParentFile().Services(); services.Len() > 0 {
		return "/" + string(services.Get(0).FullName()) + "/" + method
	}
	return method
}

// EndCall records a call's result and ends its span.
func EndCall(span trace.Span, err error) {
	span.SetAttributes(semconv.RPCGRPCStatusCodeKey.Int(int(status.Code(ErrorToStatus(err)))))
	EndSpan(span, err)
}

// EndSpan records the result of any other operation and ends its span.
func EndSpan(span trace.Span, err error) {
	if err != nil {
		span.SetStatus(codes.Error, CodeName(CodeNumber(err)))
	}
	span.End()
}
