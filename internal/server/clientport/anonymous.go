package clientport

import (
	"context"

	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/tap"
)

// A call costs a goroutine and about 20 KB as soon as its headers arrive, even if its request never
// does. An authenticated client may open [MaxStreams] calls per connection. Unauthenticated clients
// share MaxAnonymousCalls, but each connection may always open FewAnonymousCalls, so that health checks
// still succeed.
const (
	MaxAnonymousCalls = 4096
	FewAnonymousCalls = 16
)

// LimitAnonymousCalls returns a handler that runs when the headers of a call arrive. identify reports
// whether the call's context authenticates the client.
//
// If a call exceeds the limit, the handler closes the connection, which frees all of its calls. Rejecting
// only the new call would let the client keep the others. It could also try tokens at full speed, because
// the handler must not block and so cannot delay a rejection.
func (p *Port) LimitAnonymousCalls(identify func(context.Context) bool) tap.ServerInHandle {
	return func(ctx context.Context, _ *tap.Info) (context.Context, error) {
		conn := connOf(ctx)
		if conn == nil || conn.identified.Load() || identify(ctx) {
			return ctx, nil
		}
		all := p.anonymousCalls.Add(1)
		own := conn.anonymousCalls.Add(1)
		context.AfterFunc(ctx, func() {
			p.anonymousCalls.Add(-1)
			conn.anonymousCalls.Add(-1)
		})
		if all > MaxAnonymousCalls && own > FewAnonymousCalls {
			conn.hangUp(errAnonymous)
		}
		return ctx, nil
	}
}

// connOf returns the connection of a call, or nil if the connection is trusted.
func connOf(ctx context.Context) *Conn {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return nil
	}
	_, conn := AuthOf(p)
	return conn
}
