package client

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport/semav1"
)

// A program's interceptor may replace the outgoing metadata instead of adding to it. The keys that the client relies on
// are therefore added by interceptors that run after the program's. The access token needs none, because gRPC adds
// per-call credentials later still. A program that drops the trace context loses only its traces.

// metadataOptions returns the options that add the client's metadata. They must follow [Config.DialOptions].
func metadataOptions() []grpc.DialOption {
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(markIDRequest), grpc.WithChainStreamInterceptor(requestKeepalives)}
}

// idRequestKey marks the context of a request for the cluster ID.
type idRequestKey struct{}

// markIDRequest adds [wire.IDOnlyKey] to a request for the cluster ID. Without it, a node denies the request of an identity
// that lacks the read permission, and the client would follow the leader's address unchecked, as with an older node.
func markIDRequest(ctx context.Context, method string, req, resp any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker,
	opts ...grpc.CallOption) error {
	if ctx.Value(idRequestKey{}) != nil {
		ctx = metadata.AppendToOutgoingContext(ctx, wire.IDOnlyKey, "1")
	}
	return invoke(ctx, method, req, resp, conn, opts...)
}

// requestKeepalives adds [wire.KeepaliveKey] to a watch. Without it, a watch would not detect a frozen node behind a proxy.
func requestKeepalives(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer,
	opts ...grpc.CallOption) (grpc.ClientStream, error) {
	if method == semav1.Watcher_Watch_FullMethodName {
		ctx = metadata.AppendToOutgoingContext(ctx, wire.KeepaliveKey, "1")
	}
	return open(ctx, desc, conn, method, opts...)
}
