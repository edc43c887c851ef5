package transport

import (
	"context"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport/semav1"
)

// Method identifies the operation of a [Call]; see [MethodAcquire]. String returns its name, such as "Acquire", and
// FullName its gRPC name, such as "/sema.v1.Sema/Acquire".
type Method = wire.Method

// Call holds a request and its response for the frequent [Backend] methods, which are multiplexed over an Exchange
// stream. It is one flat type so that calls can be stored, sent and completed in batches without allocating. Method
// selects the fields that apply, which have the same meaning as in the request types:
//
//   - all methods: Name, Attempt, and Trace (see [TraceOf])
//   - Acquire and Wait: Owner, Timeout, Retry, Terms, and for Wait also Positions
//   - Touch and Release: Token
//   - Get: Token, Stale and Line
//
// The node sets Account and Forwarder; they are not part of the message. The embedded [Answer] receives the
// response.
//
//	AcquireRequest() AcquireRequest
//	Unary(ctx context.Context, to semav1.SemaClient, onPosition func(sema.Place), opts ...grpc.CallOption) Answer
//	ExplainError(node string, err error) error
//
// AcquireRequest returns the request of an Acquire or Wait. Unary makes the call through its own gRPC method, and
// returns errors as gRPC statuses. ExplainError returns [sema.ErrUpgrading] if a node rejected the call because it
// does not support Terms, and otherwise err.
//
// Under lists the locks that enclose a Wait, for deadlock reports. Only this module sets it. Steps,
// SwapRequest and UnarySwap serve the Redis gateway, and are also only for this module.
type Call = wire.Call

// Answer is the response to a [Call]:
//
//   - Err error: if not nil, only Leader is also valid
//   - Info [sema.Info]: for all methods but Release
//   - Released bool: for Release
//   - Tickets []sema.Ticket: the first waiters, for Get
//   - Swapped: for the Redis gateway; only this module uses it
//   - Leader string: the leader's client address, if the call was forwarded
type Answer = wire.Answer

// Starter is a [Backend] that can run calls asynchronously, without a goroutine for each:
//
//	Start(*Started) bool
//	Abandon(*Started)
//
// Start starts a call and returns true. The call is then completed exactly once, now or later, on any goroutine. If
// starting the call could block, Start does nothing and returns false. Abandon signals that the caller is no longer
// waiting. A call that has not begun to execute then has no effect, but is still completed.
type Starter = wire.Starter

// Started embeds a [Call] that a [Starter] is running, and adds:
//
//   - Deadline time.Time: if not zero, a call that has not begun to execute by then has no effect
//   - By [Asker]: the Starter completes the call by setting Answer and then notifying By
//   - Span trace.Span: nil if the call is not traced
//   - Handle any: reserved for the Starter
type Started = wire.Started

// Asker is notified when a call completes. Its only method, Answered(), must not block.
type Asker = wire.Asker

// WaitStarter embeds [Starter] and can also run waiting calls without a goroutine for each:
//
//	StartWait(s *Started) bool
//	EndWait(s *Started, cause error)
//
// StartWait is like Start, for a Wait. If s.By is a [PlaceAsker], it is notified of the queue position. EndWait
// ends a call as if its context were done with cause, which is [context.DeadlineExceeded] or [context.Canceled].
// The call is always completed. If it has already completed, EndWait does nothing.
type WaitStarter = wire.WaitStarter

// PlaceAsker embeds [Asker] and is also notified of the queue position, through Placed(sema.Place), which must not
// block.
type PlaceAsker = wire.PlaceAsker

// ReceiveWait calls Wait and returns the final response. It passes the queue position updates that
// precede it to onPosition.
//
// Deprecated: Use package client, or the messages of package semav1 directly.
func ReceiveWait(c semav1.SemaClient, ctx context.Context, m *semav1.WaitRequest,
	onPosition func(*semav1.WaitResponse) error, opts ...grpc.CallOption) (*semav1.WaitResponse, error) {
	return wire.ReceiveWait(c, ctx, m, onPosition, opts...)
}

// Encoded is a byte slice with an Exchange message that is already encoded. It may be reused after SendMsg returns.
type Encoded = wire.Encoded

// Undecoded is a byte slice that receives an Exchange message without decoding it. It shares no memory with gRPC.
type Undecoded = wire.Undecoded

// MaxMessageBytes is the maximum size of a message: 1 MiB.
const MaxMessageBytes = wire.MaxMessageBytes

// InfoToWire converts an Info to its protobuf message.
func InfoToWire(info sema.Info) *semav1.Info { return wire.InfoToWire(info) }

// InfoFromWire is the inverse of InfoToWire. Absent fields are zero.
func InfoFromWire(m *semav1.Info) sema.Info { return wire.InfoFromWire(m) }

// AttemptToWire converts an attempt to its protobuf message. It returns nil if there is no attempt.
//
// Deprecated: Use package client, or the messages of package semav1 directly.
func AttemptToWire(a sema.Attempt, retry bool) *semav1.Attempt { return wire.AttemptToWire(a, retry) }

// InfosFromWire converts a list of Info messages.
//
// Deprecated: Use package client, or the messages of package semav1 directly.
func InfosFromWire(ms []*semav1.Info) []sema.Info { return wire.InfosFromWire(ms) }

// LineFromWire converts the waiters of one queue.
//
// Deprecated: Use package client, or the messages of package semav1 directly.
func LineFromWire(ms []*semav1.Ticket) []sema.Ticket { return wire.LineFromWire(ms) }

// GetResultFromWire converts a Get response.
func GetResultFromWire(m *semav1.GetResponse) GetResult { return wire.GetResultFromWire(m) }

// LinesFromWire converts the queues in a List response.
//
// Deprecated: Use package client, or the messages of package semav1 directly.
func LinesFromWire(ms []*semav1.Line) map[string][]sema.Ticket { return wire.LinesFromWire(ms) }

// HoldersFromWire converts the holders in a List response.
//
// Deprecated: Use package client, or the messages of package semav1 directly.
func HoldersFromWire(ms []*semav1.Holders) map[string][]sema.Info { return wire.HoldersFromWire(ms) }

// TouchAllToWire converts a request to its protobuf message.
func TouchAllToWire(req TouchAllRequest) *semav1.TouchAllRequest { return wire.TouchAllToWire(req) }

// OutcomesFromWire converts the outcomes in a TouchAll response.
func OutcomesFromWire(m *semav1.TouchAllResponse) []TouchOutcome { return wire.OutcomesFromWire(m) }

// StatusToWire converts a cluster status to its protobuf message.
func StatusToWire(st ClusterStatus) *semav1.StatusResponse { return wire.StatusToWire(st) }

// StatusFromWire is the inverse of StatusToWire.
func StatusFromWire(m *semav1.StatusResponse) ClusterStatus { return wire.StatusFromWire(m) }

// ErrorToStatus converts a Backend error to a gRPC status. Errors from package sema keep their
// identity and details, context errors map to the corresponding gRPC codes, and any other error
// becomes INTERNAL with the error's text.
func ErrorToStatus(err error) error { return wire.ErrorToStatus(err) }

// ErrorFromStatus is the inverse of ErrorToStatus. The result matches the errors of package sema
// with errors.Is. An error without an ErrorDetail, such as one from gRPC itself, is returned
// unchanged.
func ErrorFromStatus(err error) error { return wire.ErrorFromStatus(err) }

// Refuses reports whether a gRPC code indicates a rejected request rather than a transport failure.
// The rejection is certain only if the status has an ErrorDetail, which only nodes send. Any other
// status may come from a proxy or a stream reset, and the request may have taken effect.
func Refuses(code codes.Code) bool { return wire.Refuses(code) }

// TracerName is the instrumentation scope of this module's spans.
const TracerName = wire.TracerName

// TraceBytes is the length of a [Call]'s Trace: the trace ID, span ID and flags of a W3C
// traceparent.
const TraceBytes = wire.TraceBytes

// TraceOf encodes the span of ctx for [Call].Trace. It returns nil if ctx has no sampled span.
func TraceOf(ctx context.Context) []byte { return wire.TraceOf(ctx) }

// WithTraceparent adds the span of ctx to its outgoing metadata, if the span is sampled.
func WithTraceparent(ctx context.Context) context.Context { return wire.WithTraceparent(ctx) }

// CallAttributes returns the attributes of a call's span, following OpenTelemetry's conventions.
// fullMethod is the full gRPC name, such as "/sema.v1.Sema/Acquire".
func CallAttributes(fullMethod string) trace.SpanStartOption { return wire.CallAttributes(fullMethod) }

// MethodOf returns the full gRPC method name for a request message.
func MethodOf(request any) string { return wire.MethodOf(request) }

// EndCall records a call's result and ends its span.
func EndCall(span trace.Span, err error) { wire.EndCall(span, err) }

// EndSpan records the result of any other operation and ends its span.
func EndSpan(span trace.Span, err error) { wire.EndSpan(span, err) }

// The methods that can be multiplexed over an Exchange stream.
const (
	MethodAcquire = wire.MethodAcquire
	MethodWait    = wire.MethodWait
	MethodTouch   = wire.MethodTouch
	MethodRelease = wire.MethodRelease
	MethodGet     = wire.MethodGet
)

// The metadata keys of the protocol. See the package documentation.
const (
	ForwardedKey = wire.ForwardedKey
	LeaderKey    = wire.LeaderKey
	NodeKey      = wire.NodeKey
)
