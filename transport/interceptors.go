package transport

import (
	"context"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema/internal/server/dispatch"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// guard holds the interceptors for access control. They authorize streams when they open, and unary
// methods that the dispatcher does not execute itself.
type guard struct {
	handler  *handler
	enabled  bool           // access control is on
	handlers sync.WaitGroup // stream handlers, which may outlive their interceptor
}

// unary is a [grpc.UnaryServerInterceptor].
func (g *guard) unary(ctx context.Context, m any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	if g.enabled && dispatch.NeedsOpen(info.FullMethod, false) {
		_, c := g.handler.caller(ctx)
		_, done, err := c.Open(ctx, info.FullMethod)
		if err != nil {
			return nil, wire.ErrorToStatus(err)
		}
		defer done()
	}
	return handle(ctx, m)
}

// stream is a [grpc.StreamServerInterceptor]. It ends the stream if the caller loses its permission.
func (g *guard) stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	if !g.enabled || !dispatch.NeedsOpen(info.FullMethod, true) {
		return handle(srv, stream)
	}
	_, c := g.handler.caller(stream.Context())
	ctx, done, err := c.Open(stream.Context(), info.FullMethod)
	if err != nil {
		return wire.ErrorToStatus(err)
	}
	defer done()
	ended := make(chan error, 1)
	g.handlers.Go(func() { ended <- handle(srv, contextStream{stream, ctx}) })
	select {
	case err = <-ended:
		if ctx.Err() == nil {
			return err
		}
	case <-ctx.Done(): // a handler that is blocked on the stream ends only after this function has returned
	}
	// Omit the error's details, from which clients would conclude that their pending calls had no effect.
	st := status.Convert(wire.ErrorToStatus(context.Cause(ctx)))
	return status.Error(st.Code(), st.Message())
}

// requestBytesKey is the context key for [dispatch.Origin].RequestBytes.
type requestBytesKey struct{}

// accountForMemory is a [grpc.UnaryServerInterceptor]. It passes the size of a large request to the dispatcher. It also
// reserves the memory for the calls that [clientport.LimitLargeAnswers] may block before they reach the dispatcher.
func (h *handler) accountForMemory(ctx context.Context, m any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	if size := proto.Size(m.(proto.Message)); size > dispatch.SmallRequestBytes {
		ctx = context.WithValue(ctx, requestBytesKey{}, uint64(size))
	}
	if !requestsPage(m) {
		return handle(ctx, m)
	}
	_, c := h.caller(ctx)
	ctx, release, err := c.Reserve(ctx, wire.PriorityOrdinary, 0)
	if err != nil {
		return nil, wire.ErrorToStatus(err)
	}
	defer release()
	return handle(ctx, m)
}

// requestsPage reports whether the response to a request can list many locks, holders or waiters.
func requestsPage(m any) bool {
	switch m := m.(type) {
	case *semav1.ListRequest:
		return true
	case *semav1.GetRequest:
		return m.GetLine() > 0 || m.GetHolders() > 1
	}
	return false
}

// endOnStop ends streams when the server stops. Health and reflection streams, and those whose client
// does not read, would otherwise stay open.
func endOnStop(stopping context.Context) grpc.StreamServerInterceptor {
	return func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
		switch info.FullMethod {
		case semav1.Sema_Wait_FullMethodName, semav1.Sema_Exchange_FullMethodName: // these handle shutdown themselves
			return handle(srv, stream)
		}
		ctx, cancel := context.WithCancel(stream.Context())
		defer cancel()
		defer context.AfterFunc(stopping, cancel)()
		ended := make(chan error, 1)
		go func() { ended <- handle(srv, contextStream{stream, ctx}) }()
		select {
		case err := <-ended:
			if stopping.Err() == nil {
				return err
			}
		case <-ctx.Done(): // a handler that reads from the stream ends only after this function has returned
		}
		return status.Error(codes.Unavailable, "the node is shutting down")
	}
}

// contextStream is a stream with a different context.
type contextStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s contextStream) Context() context.Context { return s.ctx }
