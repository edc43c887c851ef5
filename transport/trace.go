package transport

import (
	"context"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.37.0" // later ones call these attributes otherwise
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/transport/semav1"
)

// Clients begin traces. A node adds spans to those that its callers have sampled, and begins none,
// so a call that is not traced costs nothing. The caller's span comes as "traceparent" (W3C) in the
// metadata. Calls of an exchange share their metadata, so each has a field for it: see [TraceOf].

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
	traceID, spanID := sc.TraceID(), sc.SpanID()
	b := make([]byte, 0, TraceBytes)
	b = append(b, traceID[:]...)
	b = append(b, spanID[:]...)
	return append(b, byte(sc.TraceFlags()))
}

// withTrace is the inverse of [TraceOf]: it returns ctx with the caller's span, if there is one.
func withTrace(ctx context.Context, b []byte) context.Context {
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

// fromTraceparent returns ctx with the caller's span, which is in the incoming metadata.
func fromTraceparent(ctx context.Context) context.Context {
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
	about := m.ProtoReflect().Descriptor()
	method := strings.TrimSuffix(string(about.Name()), "Request")
	if services := about.ParentFile().Services(); services.Len() > 0 {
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
		span.SetStatus(codes.Error, codeName(codeNumber(err)))
	}
	span.End()
}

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
	ctx, span := t.begin(fromTraceparent(ctx), info.FullMethod)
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
	ctx, span := t.begin(fromTraceparent(stream.Context()), info.FullMethod)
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
	_, call.Span = t.begin(withTrace(context.Background(), call.Trace), fullMethods[call.Method])
}

// endTraces ends the spans of calls whose answers are about to be sent.
func endTraces(batch []*serverCall) {
	for _, call := range batch {
		if call.Span != nil {
			EndCall(call.Span, call.Err)
		}
	}
}

// fullMethods has gRPC's full names of the methods that travel in an exchange.
var fullMethods = [MethodGet + 1]string{MethodAcquire: semav1.Sema_Acquire_FullMethodName, MethodWait: semav1.Sema_Wait_FullMethodName,
	MethodTouch: semav1.Sema_Touch_FullMethodName, MethodRelease: semav1.Sema_Release_FullMethodName, MethodGet: semav1.Sema_Get_FullMethodName}

// FullName returns gRPC's full name of the method, such as "/sema.v1.Sema/Acquire".
func (m Method) FullName() string {
	if m < MethodAcquire || m > MethodGet {
		return "unknown"
	}
	return fullMethods[m]
}

// String returns the method's name, such as "Acquire".
func (m Method) String() string {
	if m < MethodAcquire || m > MethodGet {
		return "unknown"
	}
	return fullMethods[m][len("/"+"sema.v1.Sema"+"/"):]
}
