package caller

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// ownMetadata adds the metadata that the client relies on. A program's interceptor or stats handler may replace the
// outgoing metadata instead of adding to it, so ownMetadata implements [credentials.PerRPCCredentials], which gRPC
// calls after both. The access token is added in the same way. A program that drops the trace context loses only its traces.
type ownMetadata struct{}

// idRequestKey marks the context of a request for the cluster ID.
type idRequestKey struct{}

func (ownMetadata) GetRequestMetadata(ctx context.Context, _ ...string) (map[string]string, error) {
	if ctx.Value(idRequestKey{}) != nil {
		// Without this key, a node denies the request of an identity that lacks the read permission. The client would
		// then be unable to check the leader's address.
		return map[string]string{wire.IDOnlyKey: "1"}, nil
	}
	if info, _ := credentials.RequestInfoFromContext(ctx); info.Method == semav1.Watcher_Watch_FullMethodName {
		// Without this key, a watch would not detect a frozen node behind a proxy.
		return map[string]string{wire.KeepaliveKey: "1"}, nil
	}
	return nil, nil
}

func (ownMetadata) RequireTransportSecurity() bool { return false }

// withoutCallerToken removes "authorization" from the outgoing metadata of ctx. Programs set that key for their other
// services, and a node rejects a request that has it in addition to the client's own token.
func withoutCallerToken(ctx context.Context) context.Context {
	md, _ := metadata.FromOutgoingContext(ctx) // a copy
	if len(md.Get("authorization")) == 0 {
		return ctx
	}
	md.Delete("authorization")
	return metadata.NewOutgoingContext(ctx, md)
}

// invokeWithoutCallerToken is a [grpc.UnaryClientInterceptor] for a client that has its own token.
func invokeWithoutCallerToken(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn,
	invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	return invoke(withoutCallerToken(ctx), method, req, reply, conn, opts...)
}

// streamWithoutCallerToken is a [grpc.StreamClientInterceptor] for a client that has its own token.
func streamWithoutCallerToken(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string,
	open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return open(withoutCallerToken(ctx), desc, conn, method, opts...)
}

// requireEncryption is a [credentials.PerRPCCredentials] without content. It makes gRPC reject plaintext even if
// [Config.DialOptions] replace the transport credentials.
type requireEncryption struct{}

func (requireEncryption) RequireTransportSecurity() bool { return true }

func (requireEncryption) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return nil, nil
}
