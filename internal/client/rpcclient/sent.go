package rpcclient

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"
)

// Sent records whether a call has left this process. A failed call that never left had no effect;
// otherwise its outcome is unknown. gRPC codes do not make this distinction: UNAVAILABLE can mean
// that the connection was refused, or that it broke after the request was sent.
type Sent struct{ left atomic.Bool }

// Maybe reports whether the request may have reached the peer.
func (s *Sent) Maybe() bool { return s.left.Load() }

type sentKey struct{}

// WatchSent returns a context for one call, and a Sent that tracks that call. The connection must
// have been created with [SentOption].
func WatchSent(ctx context.Context) (context.Context, *Sent) {
	s := new(Sent)
	return context.WithValue(ctx, sentKey{}, s), s
}

// SentOption returns the dial option that enables [WatchSent] on a connection.
func SentOption() grpc.DialOption { return grpc.WithStatsHandler(sentHandler{}) }

type sentHandler struct{}

func (sentHandler) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context { return ctx }

// HandleRPC gets an OutPayload once the request was handed to the connection, before the call
// returns. If a request is too large to send, only its headers are sent, and there is no
// OutPayload.
func (sentHandler) HandleRPC(ctx context.Context, s stats.RPCStats) {
	if _, ok := s.(*stats.OutPayload); !ok {
		return
	}
	if sent, ok := ctx.Value(sentKey{}).(*Sent); ok {
		sent.left.Store(true)
	}
}

func (sentHandler) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }

func (sentHandler) HandleConn(context.Context, stats.ConnStats) {}
