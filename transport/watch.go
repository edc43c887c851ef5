package transport

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport/semav1"
)

// watchHandler is the gRPC service for changes over a Backend.
type watchHandler struct {
	semav1.UnimplementedWatcherServer
	*handler
}

// Watch implements semav1.WatcherServer.
func (h watchHandler) Watch(m *semav1.WatchRequest, stream grpc.ServerStreamingServer[semav1.WatchResponse]) error {
	return h.watch(stream.Context(), m, func(c EncodedChange) error { return stream.SendMsg(c) })
}

func (h *handler) watch(ctx context.Context, m *semav1.WatchRequest, send func(EncodedChange) error) error {
	w, ok := h.backend.(Watcher)
	if !ok {
		return status.Error(codes.Unimplemented, "this node does not support watches")
	}
	req := WatchRequest{Prefix: m.GetPrefix(), Within: m.GetWithin()}
	if err := req.Validate(); err != nil {
		return ErrorToStatus(err)
	}
	return ErrorToStatus(w.Watch(ctx, req, send))
}

var _ semav1.WatcherClient = (*Local)(nil)

// Watch implements semav1.WatcherClient. The stream ends with [sema.ErrClosed] when the node shuts
// down. The caller must read the stream to its end or cancel ctx.
func (l *Local) Watch(ctx context.Context, m *semav1.WatchRequest, _ ...grpc.CallOption) (grpc.ServerStreamingClient[semav1.WatchResponse], error) {
	if l.handler.stopping.Err() != nil {
		return nil, ErrorToStatus(sema.ErrClosed)
	}
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(l.handler.stopping, cancel)
	s := newLocalStream[semav1.WatchResponse](ctx)
	go func() { // ends with ctx at the latest
		defer close(s.end)
		defer cancel()
		defer stop()
		_, s.err = l.calls.countCall(ctx, semav1.Watcher_Watch_FullMethodName, func() (any, error) {
			err := l.handler.watch(inProcess(ctx, nil), m, func(c EncodedChange) error { return s.send(wire.DecodeChange(c)) })
			if l.handler.stopping.Err() != nil { // the reason, whatever the handler returns
				err = ErrorToStatus(sema.ErrClosed)
			}
			return nil, err
		})
	}()
	return s, nil
}
