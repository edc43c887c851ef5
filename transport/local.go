package transport

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/server/dispatch"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// Local serves callers in the same process. Like a [Server], it forwards calls to the leader, but
// callers reach it without a connection or encoding. It ignores call options.
type Local struct{ handler *handler }

var _ rpcclient.Services = (*Local)(nil)

// NewLocal returns a Local for the given configuration. It ignores cfg.TLS and cfg.Access.
func NewLocal(cfg ServerConfig) *Local {
	cfg.Access = nil
	d := newDispatcher(cfg)
	// The embedding program may call the Local while it serves a gRPC call of its own. The handler
	// therefore neither reads the context's metadata nor sets headers.
	return &Local{&handler{dispatcher: d, caller: func(ctx context.Context) (context.Context, *dispatch.Caller) {
		return ctx, d.Caller(dispatch.Origin{InProcess: true})
	}}}
}

// Stop ends all current and future calls that wait for a leader or in a queue.
func (l *Local) Stop() { l.handler.dispatcher.Stop() }

// Acquire implements semav1.SemaClient.
func (l *Local) Acquire(ctx context.Context, m *semav1.AcquireRequest, _ ...grpc.CallOption) (*semav1.AcquireResponse, error) {
	return l.handler.Acquire(ctx, m)
}

// Touch implements semav1.SemaClient.
func (l *Local) Touch(ctx context.Context, m *semav1.TouchRequest, _ ...grpc.CallOption) (*semav1.TouchResponse, error) {
	return l.handler.Touch(ctx, m)
}

// TouchAll implements semav1.SemaClient.
func (l *Local) TouchAll(ctx context.Context, m *semav1.TouchAllRequest, _ ...grpc.CallOption) (*semav1.TouchAllResponse, error) {
	return l.handler.TouchAll(ctx, m)
}

// Release implements semav1.SemaClient.
func (l *Local) Release(ctx context.Context, m *semav1.ReleaseRequest, _ ...grpc.CallOption) (*semav1.ReleaseResponse, error) {
	return l.handler.Release(ctx, m)
}

// ForceRelease implements semav1.SemaClient.
func (l *Local) ForceRelease(ctx context.Context, m *semav1.ForceReleaseRequest,
	_ ...grpc.CallOption) (*semav1.ForceReleaseResponse, error) {
	return l.handler.ForceRelease(ctx, m)
}

// Revoke implements semav1.RevokerClient.
func (l *Local) Revoke(ctx context.Context, m *semav1.RevokeRequest, _ ...grpc.CallOption) (*semav1.RevokeResponse, error) {
	return l.handler.Revoke(ctx, m)
}

// Swap implements semav1.SwapperClient.
func (l *Local) Swap(ctx context.Context, m *semav1.SwapRequest, _ ...grpc.CallOption) (*semav1.SwapResponse, error) {
	return l.handler.Swap(ctx, m)
}

// Get implements semav1.SemaClient.
func (l *Local) Get(ctx context.Context, m *semav1.GetRequest, _ ...grpc.CallOption) (*semav1.GetResponse, error) {
	return l.handler.Get(ctx, m)
}

// List implements semav1.SemaClient.
func (l *Local) List(ctx context.Context, m *semav1.ListRequest, _ ...grpc.CallOption) (*semav1.ListResponse, error) {
	return l.handler.List(ctx, m)
}

// Status implements semav1.SemaClient.
func (l *Local) Status(ctx context.Context, m *semav1.StatusRequest, _ ...grpc.CallOption) (*semav1.StatusResponse, error) {
	return l.handler.Status(ctx, m)
}

// Join implements semav1.SemaClient.
func (l *Local) Join(ctx context.Context, m *semav1.JoinRequest, _ ...grpc.CallOption) (*semav1.JoinResponse, error) {
	return l.handler.Join(ctx, m)
}

// FindMember implements semav1.SemaClient.
func (l *Local) FindMember(ctx context.Context, m *semav1.FindMemberRequest, _ ...grpc.CallOption) (*semav1.FindMemberResponse, error) {
	return l.handler.FindMember(ctx, m)
}

// Remove implements semav1.SemaClient.
func (l *Local) Remove(ctx context.Context, m *semav1.RemoveRequest, _ ...grpc.CallOption) (*semav1.RemoveResponse, error) {
	return l.handler.Remove(ctx, m)
}

// TransferLeadership implements semav1.SemaClient.
func (l *Local) TransferLeadership(ctx context.Context, m *semav1.TransferLeadershipRequest,
	_ ...grpc.CallOption) (*semav1.TransferLeadershipResponse, error) {
	return l.handler.TransferLeadership(ctx, m)
}

// CountHolds implements semav1.ForceClient.
func (l *Local) CountHolds(ctx context.Context, m *semav1.CountHoldsRequest, _ ...grpc.CallOption) (*semav1.CountHoldsResponse, error) {
	return l.handler.CountHolds(ctx, m)
}

// EndHolds implements semav1.ForceClient.
func (l *Local) EndHolds(ctx context.Context, m *semav1.EndHoldsRequest, _ ...grpc.CallOption) (*semav1.EndHoldsResponse, error) {
	return l.handler.EndHolds(ctx, m)
}

// Wait implements semav1.SemaClient. The caller must read the stream to its end or cancel ctx.
func (l *Local) Wait(ctx context.Context, m *semav1.WaitRequest,
	_ ...grpc.CallOption) (grpc.ServerStreamingClient[semav1.WaitResponse], error) {
	s := newLocalStream[*semav1.WaitResponse](ctx)
	go func() { // exits when ctx is done, at the latest
		defer close(s.ended)
		s.err = l.handler.wait(ctx, m, s.send)
	}()
	return s, nil
}

// Watch implements semav1.WatcherClient. The stream ends with [sema.ErrClosed] when the node shuts
// down. The caller must read the stream to its end or cancel ctx.
func (l *Local) Watch(ctx context.Context, m *semav1.WatchRequest,
	_ ...grpc.CallOption) (grpc.ServerStreamingClient[semav1.WatchResponse], error) {
	stopping := l.handler.dispatcher.Stopping()
	if stopping.Err() != nil {
		return nil, wire.ErrorToStatus(sema.ErrClosed)
	}
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(stopping, cancel) // also ends a send that the caller does not receive
	s := newLocalStream[*semav1.WatchResponse](ctx)
	go func() { // exits when ctx is done, at the latest
		defer close(s.ended)
		defer cancel()
		defer stop()
		s.err = l.handler.watch(ctx, m, func(c wire.EncodedChange) error { return s.send(wire.DecodeChange(c)) })
	}()
	return s, nil
}

// Save writes a backup file, like Save of semav1.BackupServer.
func (l *Local) Save(ctx context.Context, req sema.SaveRequest, to io.Writer) error {
	ctx, c := l.handler.caller(ctx)
	return wire.ErrorFromStatus(wire.ErrorToStatus(c.Save(ctx, req, to)))
}

// Exchange implements semav1.SemaClient. It always fails, because multiplexing has no benefit in
// process.
func (l *Local) Exchange(context.Context,
	...grpc.CallOption) (grpc.BidiStreamingClient[semav1.ExchangeRequest, semav1.ExchangeResponse], error) {
	return nil, status.Error(codes.Unimplemented, "Exchange is not supported in process")
}

// localStream is an in-process stream of responses, for a Local or a Gateway. It implements [grpc.ClientStream].
// Without a connection, it has no metadata and nothing to close.
type localStream[M any] struct {
	ctx      context.Context
	messages chan M
	ended    chan struct{} // closed after err is set
	err      error
}

func newLocalStream[M any](ctx context.Context) *localStream[M] {
	return &localStream[M]{ctx: ctx, messages: make(chan M), ended: make(chan struct{})}
}

func (s *localStream[M]) send(m M) error {
	select {
	case s.messages <- m:
		return nil
	case <-s.ctx.Done():
		return s.ctx.Err() // the cause may be a Sema error, which the client would take for a response without effect
	}
}

func (s *localStream[M]) Recv() (none M, err error) {
	select {
	case m := <-s.messages:
		return m, nil
	case <-s.ended:
	}
	if s.err == nil {
		return none, io.EOF
	}
	return none, s.err
}

func (s *localStream[M]) SendMsg(any) error { return errors.ErrUnsupported }

func (s *localStream[M]) RecvMsg(any) error { return errors.ErrUnsupported }

func (s *localStream[M]) Header() (metadata.MD, error) { return nil, nil }

func (s *localStream[M]) Trailer() metadata.MD { return nil }

func (s *localStream[M]) CloseSend() error { return nil }

func (s *localStream[M]) Context() context.Context { return s.ctx }
