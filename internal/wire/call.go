package wire

import (
	"context"
	"errors"
	"path"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/core/nesting"
	"github.com/semanode/sema/internal/wire/semav1"
)

// Method identifies the operation of a [Call].
type Method uint8

// The methods that can be multiplexed over an Exchange stream.
const (
	MethodAcquire Method = iota + 1
	MethodWait
	MethodTouch
	MethodRelease
	MethodGet
	MethodSwap
)

// Call holds a request and its response for the frequent [Backend] methods, which are multiplexed
// over an Exchange stream. It is one flat type so that calls can be stored, sent and completed in
// batches without allocating. Which fields apply depends on the method.
type Call struct {
	Method    Method
	Name      string
	Token     uint64 // Touch, Release, Get
	Attempt   sema.Attempt
	Owner     string        // Acquire, Wait
	Timeout   time.Duration // Acquire, Wait: the TTL
	Retry     bool          // Acquire, Wait, Swap: see [AcquireRequest]
	Positions bool          // Wait: see [AcquireRequest]
	Stale     bool          // Get
	Terms     *sema.Terms   // Acquire, Wait: see [AcquireRequest]
	Under     *nesting.List // Wait: see [AcquireRequest]
	Line      int           // Get
	Steps     *[]SwapStep   // Swap; a pointer keeps the other calls small
	Trace     []byte        // see [TraceOf]; nil if the call is not traced
	Account   *Account      // the client's account, set by the node; sent only if Forwarder is set
	Forwarder string        // see [AcquireRequest]; not sent over the wire

	Answer
}

// Answer is the response to a [Call].
type Answer struct {
	Err      error // if not nil, only Leader is also valid
	Info     sema.Info
	Released bool          // Release
	Tickets  []sema.Ticket // Get
	Swapped  *SwapResult   // Swap
	Leader   string        // the leader's client address, if the call was forwarded
}

// Started is a call that a [Backend] runs asynchronously.
type Started struct {
	Call
	// Deadline is the caller's deadline, by this process's clock. A call that has not begun to execute
	// by then has no effect. The zero value means no deadline.
	Deadline time.Time
	// By is notified when Answer is set.
	By Asker
	// Span is the call's span, or nil if the call is not traced.
	Span trace.Span
	// Handle is reserved for the Backend's own use.
	Handle any
}

// Asker is notified when a call completes.
type Asker interface {
	// Answered must not block.
	Answered()
}

// Unary makes the call through its own gRPC method instead of an Exchange stream, either over the
// network or in process. The error in the result is a gRPC status.
func (c *Call) Unary(ctx context.Context, to semav1.SemaClient, onPosition func(sema.Place), opts ...grpc.CallOption) (a Answer) {
	r := new(requests)
	switch c.Method {
	case MethodAcquire:
		m, err := to.Acquire(ctx, r.acquireToWire(c), opts...)
		a.Info = InfoFromWire(m.GetInfo())
		a.Err = err
	case MethodWait:
		req := r.waitToWire(c)
		fitWait(req)
		m, err := ReceiveWait(to, ctx, req, func(m *semav1.WaitResponse) error {
			onPosition(placeFromWire(m))
			return nil
		}, opts...)
		a.Info = InfoFromWire(m.GetInfo())
		a.Err = err
	case MethodTouch:
		m, err := to.Touch(ctx, r.touchToWire(c), opts...)
		a.Info = InfoFromWire(m.GetInfo())
		a.Err = err
	case MethodRelease:
		m, err := to.Release(ctx, r.releaseToWire(c), opts...)
		a.Released = m.GetReleased()
		a.Err = err
	case MethodGet:
		m, err := to.Get(ctx, r.getToWire(c), opts...)
		a.Info = InfoFromWire(m.GetInfo())
		a.Tickets = LineFromWire(m.GetLine())
		a.Err = err
	default:
		a.Err = errors.ErrUnsupported
	}
	return a
}

// PlaceAsker is an [Asker] that is also notified of the queue position.
type PlaceAsker interface {
	Asker
	// Placed must not block.
	Placed(p sema.Place)
}

// fullMethods holds the full gRPC name of each Method.
var fullMethods = [MethodSwap + 1]string{MethodAcquire: semav1.Sema_Acquire_FullMethodName, MethodWait: semav1.Sema_Wait_FullMethodName,
	MethodTouch: semav1.Sema_Touch_FullMethodName, MethodRelease: semav1.Sema_Release_FullMethodName,
	MethodGet: semav1.Sema_Get_FullMethodName, MethodSwap: semav1.Swapper_Swap_FullMethodName}

// FullName returns gRPC's full name of the method, such as "/sema.v1.Sema/Acquire".
func (m Method) FullName() string {
	if m < MethodAcquire || m > MethodSwap {
		return "unknown"
	}
	return fullMethods[m]
}

// String returns the method's name, such as "Acquire".
func (m Method) String() string { return path.Base(m.FullName()) }

// ReceiveWait calls Wait and returns the final response. It passes the queue position updates that
// precede it to onPosition.
func ReceiveWait(c semav1.SemaClient, ctx context.Context, m *semav1.WaitRequest,
	onPosition func(*semav1.WaitResponse) error, opts ...grpc.CallOption) (*semav1.WaitResponse, error) {
	ctx, cancel := context.WithCancel(ctx) // releases the stream if it is not read to its end
	defer cancel()
	stream, err := c.Wait(ctx, m, opts...)
	if err != nil {
		return nil, err
	}
	for {
		resp, err := stream.Recv()
		if err != nil {
			return nil, err
		}
		if resp.GetInfo() != nil {
			return resp, nil
		}
		if err := onPosition(resp); err != nil {
			return nil, err
		}
	}
}
