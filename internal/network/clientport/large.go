package clientport

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema/transport/semav1"
)

// MaxLargeAnswers is how many answers of one connection there may be at once that can be large, up
// to about [MaxMessageBytes] each. An answer counts from before it is made until gRPC has
// written it, which waits for the client to read. Otherwise a client could ask for many pages, read
// none, and have the node keep them.
const MaxLargeAnswers = 16

const (
	// SmallRequest is the size in bytes up to which requests are not counted.
	SmallRequest = 4 << 10
	// MaxRequested bounds the bytes of all larger requests of a connection that are being
	// carried out. Those of TouchAll count until the answer is written, which is about as large.
	// Calls beyond it are refused and do not wait: their requests are in memory already, and a
	// touch that waits could cost its client a hold.
	MaxRequested = 16 * MaxMessageBytes
)

// LimitLargeRequests returns a [grpc.UnaryServerInterceptor] that refuses calls beyond
// [MaxRequested] with the error that reject returns.
func LimitLargeRequests(reject func(ctx context.Context, method string) error) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, m any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		conn := connOf(ctx)
		if conn == nil {
			return handle(ctx, m)
		}
		size := int64(proto.Size(m.(proto.Message)))
		if size <= SmallRequest {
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

// LimitLargeAnswers returns a [grpc.UnaryServerInterceptor]. Calls beyond [MaxLargeAnswers] wait
// until an answer was read, or the server stops.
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

// canBeLarge reports whether the answer to a request can be far larger than the request.
func canBeLarge(m any) bool {
	switch m := m.(type) {
	case *semav1.ListRequest:
		return true
	case *semav1.GetRequest:
		return m.GetLine() > 0 || m.GetHolders() > 1
	}
	return false
}

// counted makes an answer that calls done when it is written. If there is none, it does so at once.
func counted(ctx context.Context, resp any, err error, done func()) (any, error) {
	if err == nil { // what gRPC compresses it copies, and nobody would count the copy
		err = grpc.SetSendCompressor(ctx, encoding.Identity)
	}
	if err != nil {
		done()
		return nil, err
	}
	return CountedAnswer{resp, done}, nil
}

// CountedAnswer is an answer that counts towards a limit of its connection until it is written. The
// server's codec has to call its Marshal.
type CountedAnswer struct {
	message any
	done    func()
}

// Marshal encodes the answer. When gRPC gives the memory back, the answer counts no more.
func (a CountedAnswer) Marshal() (mem.BufferSlice, error) {
	data, err := proto.Marshal(a.message.(proto.Message))
	if err != nil || mem.IsBelowBufferPoolingThreshold(cap(data)) { // gRPC does not give back so little
		a.done()
		return mem.BufferSlice{mem.SliceBuffer(data)}, err
	}
	return mem.BufferSlice{mem.NewBuffer(&data, a)}, nil
}

// Get implements [mem.BufferPool].
func (a CountedAnswer) Get(n int) *[]byte { return mem.DefaultBufferPool().Get(n) }

// Put implements [mem.BufferPool]: gRPC has written the answer, or given up on it.
func (a CountedAnswer) Put(*[]byte) { a.done() }
