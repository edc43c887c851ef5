package client

import (
	"context"

	"google.golang.org/grpc/credentials"

	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport/semav1"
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
		// then follow the leader's address unchecked, as it does with an older node.
		return map[string]string{wire.IDOnlyKey: "1"}, nil
	}
	if info, _ := credentials.RequestInfoFromContext(ctx); info.Method == semav1.Watcher_Watch_FullMethodName {
		// Without this key, a watch would not detect a frozen node behind a proxy.
		return map[string]string{wire.KeepaliveKey: "1"}, nil
	}
	return nil, nil
}

func (ownMetadata) RequireTransportSecurity() bool { return false }
