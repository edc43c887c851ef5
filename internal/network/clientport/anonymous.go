package clientport

import (
	"context"

	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/tap"
)

// A call costs some 20 KB, its headers and a goroutine, from the moment that its headers have come,
// even if its request never does. Identified clients may open [MaxStreams] on a connection. All
// others together may open MaxAnonymousCalls, but each connection a few in any case, so that
// somebody who asks for the node's health is answered.
const (
	MaxAnonymousCalls = 4096
	FewAnonymousCalls = 16
)

// LimitAnonymousCalls returns a handler that sees each call when its headers have come.
// identify is called with its context, and reports whether the client is identified by it.
//
// The handler does not refuse a call that is too much, but closes the connection: gRPC would not
// end the context of a call that was refused here, and keep it until its deadline.
func (p *Port) LimitAnonymousCalls(identify func(context.Context) bool) tap.ServerInHandle {
	return func(ctx context.Context, _ *tap.Info) (context.Context, error) {
		conn := connOf(ctx)
		if conn == nil || conn.identified.Load() || identify(ctx) {
			return ctx, nil
		}
		all, own := p.anonymousCalls.Add(1), conn.anonymousCalls.Add(1)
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

// connOf returns the connection that a call came over, nil if it is trusted.
func connOf(ctx context.Context) *Conn {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return nil
	}
	_, conn := AuthOf(p)
	return conn
}
