package clientport

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// MaxLargeAnswers limits the potentially large responses, of up to about [wire.MaxMessageBytes] each, that a
// connection may have in progress. A response counts from before it is built until gRPC has written it,
// which requires the client to read. Otherwise a client could request many pages, read none, and make
// the node buffer them all.
const MaxLargeAnswers = 16

// MaxRequested limits the total bytes of a connection's requests in progress above [wire.SmallRequest]. A TouchAll
// request counts until its response, which is about as large, has been written. Further calls are
// rejected rather than queued: their requests are already in memory, and a delayed renewal could
// cost the client its lock.
const MaxRequested = 16 * wire.MaxMessageBytes

// LimitLargeRequests returns an interceptor that fails calls beyond [MaxRequested] with the error from
// reject.
func LimitLargeRequests(reject func(ctx context.Context, method string) error) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, m any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		conn := connOf(ctx)
		if conn == nil {
			return handle(ctx, m)
		}
		size := int64(proto.Size(m.(proto.Message)))
		if size <= wire.SmallRequest {
			return handle(ctx, m)
		}
		done := func() { conn.requested.Add(-size) }
		if conn.requested.Add(size) > MaxRequested {
			done()
			return nil, reject(ctx, info.FullMethod)
		}
		if _, ok := m.(*semav1.TouchAllRequest); !ok {
			defer done()
			return handle(ctx, m)
		}
		resp, err := handle(ctx, m)
		return counted(ctx, resp, err, done)
	}
}

// LimitLargeAnswers returns an interceptor that blocks calls beyond [MaxLargeAnswers] until the client
// has read a response or the server stops.
func LimitLargeAnswers(stopping context.Context) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, m any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		conn := connOf(ctx)
		if conn == nil || !canBeLarge(m) {
			return handle(ctx, m)
		}
		select {
		case conn.largeAnswers <- struct{}{}:
		case <-ctx.Done():
			return nil, status.FromContextError(ctx.Err()).Err()
		case <-stopping.Done():
			return nil, status.Error(codes.Unavailable, "the node is shutting down")
		}
		resp, err := handle(ctx, m)
		return counted(ctx, resp, err, func() { <-conn.largeAnswers })
	}
}

// canBeLarge reports whether the response can be much larger than the request.
func canBeLarge(m any) bool {
	switch m := m.(type) {
	case *semav1.ListRequest:
		return true
	case *semav1.GetRequest:
		return m.GetLine() > 0 || m.GetHolders() > 1
	}
	return false
}

// counted wraps a response so that done is called once it is written. If there is an error instead, it
// calls done immediately.
func counted(ctx context.Context, resp any, err error, done func()) (any, error) {
	if err == nil { // compression would make a copy that is not counted
		err = grpc.SetSendCompressor(ctx, encoding.Identity)
	}
	if err != nil {
		done()
		return nil, err
	}
	return CountedAnswer{resp, done}, nil
}

// CountedAnswer is a response that counts toward a limit of its connection until it is written. The
// server's codec must call its Marshal method.
type CountedAnswer struct {
	message any
	done    func()
}

// Marshal encodes the response, which stops counting when gRPC frees the buffer.
func (a CountedAnswer) Marshal() (mem.BufferSlice, error) {
	data, err := proto.Marshal(a.message.(proto.Message))
	if err != nil || mem.IsBelowBufferPoolingThreshold(cap(data)) { // gRPC does not return small buffers to the pool
		a.done()
		return mem.BufferSlice{mem.SliceBuffer(data)}, err
	}
	return mem.BufferSlice{mem.NewBuffer(&data, a)}, nil
}

// Get implements [mem.BufferPool].
func (a CountedAnswer) Get(n int) *[]byte { return mem.DefaultBufferPool().Get(n) }

// Put implements [mem.BufferPool]. gRPC calls it after writing or discarding the response.
func (a CountedAnswer) Put(*[]byte) { a.done() }
