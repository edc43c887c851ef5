package transport

import (
	"context"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/semanode/sema/internal/server/clientport"
	"github.com/semanode/sema/internal/server/dispatch"
	"github.com/semanode/sema/internal/wire"
)

// originOf describes the sender of the gRPC call with the given context.
func originOf(ctx context.Context) (o dispatch.Origin) {
	if p, ok := peer.FromContext(ctx); ok {
		o.Addr = p.Addr
		o.LocalAddr = p.LocalAddr
		var auth credentials.AuthInfo
		auth, o.Conn = clientport.AuthOf(p)
		if info, ok := auth.(credentials.TLSInfo); ok {
			o.TLS = &info.State
		}
	}
	o.RequestBytes, _ = ctx.Value(requestBytesKey{}).(uint64)
	o.Authorization = metadata.ValueFromIncomingContext(ctx, "authorization")
	forwarders := metadata.ValueFromIncomingContext(ctx, wire.ForwardedKey)
	o.Forwarded = len(forwarders) > 0
	if len(forwarders) == 1 {
		o.Forwarder = forwarders[0]
	}
	if accounts := metadata.ValueFromIncomingContext(ctx, wire.AccountKey); len(accounts) == 1 {
		o.Account = wire.DecodeAccount(accounts[0])
	}
	return o
}
