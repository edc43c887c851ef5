package transport

import (
	"context"
	"io"
	"net/http"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/semanode/sema"
)

// Gateway passes calls that arrive over HTTP to the gRPC handlers in the same process, through the
// same interceptors, so that permissions and limits apply to both protocols. Use it as the
// connection of a generated client, such as semav1.NewSemaClient. Each call's context must derive
// from a request that [ServerConfig].HTTP serves.
type Gateway struct {
	methods    map[string]gatewayMethod // by full name
	through    interceptors
	authorizer *authorizer     // nil: everybody may do everything
	stopping   context.Context // the server is
	life       context.Context // ends when the server waits for nobody any more
	end        context.CancelFunc
	streams    sync.WaitGroup
}

var _ grpc.ClientConnInterface = (*Gateway)(nil)

// gatewayMethod is a method of a service. One of the two descriptions is set.
type gatewayMethod struct {
	service any
	unary   *grpc.MethodDesc
	stream  *grpc.StreamDesc
}

func newGateway(through interceptors, authorizer *authorizer, stopping context.Context) *Gateway {
	g := &Gateway{methods: map[string]gatewayMethod{}, through: through, authorizer: authorizer, stopping: stopping}
	g.life, g.end = context.WithCancel(context.Background())
	return g
}

// Caller returns the identity of the sender of the HTTP request with the given context. It returns
// "" if access control is disabled or the sender is not authenticated.
func (g *Gateway) Caller(ctx context.Context) string {
	if g.authorizer == nil {
		return ""
	}
	return g.authorizer.newCaller(ctx).name()
}

// RegisterService implements [grpc.ServiceRegistrar].
func (g *Gateway) RegisterService(desc *grpc.ServiceDesc, service any) {
	for i := range desc.Methods {
		g.methods["/"+desc.ServiceName+"/"+desc.Methods[i].MethodName] = gatewayMethod{service: service, unary: &desc.Methods[i]}
	}
	for i := range desc.Streams {
		if !desc.Streams[i].ClientStreams {
			g.methods["/"+desc.ServiceName+"/"+desc.Streams[i].StreamName] = gatewayMethod{service: service, stream: &desc.Streams[i]}
		}
	}
}

// gatewayHeaders are the headers of an HTTP request that a call has as metadata.
var gatewayHeaders = []string{"authorization", "traceparent", "tracestate"}

// callContext returns the context of an HTTP request as that of a call: it tells who calls, and the caller's trace.
func callContext(r *http.Request, from *peer.Peer) context.Context {
	md := metadata.MD{}
	for _, name := range gatewayHeaders {
		if values := r.Header.Values(name); len(values) > 0 {
			md[name] = values
		}
	}
	return metadata.NewIncomingContext(peer.NewContext(r.Context(), from), md)
}

// find returns a method. While the server stops, calls are refused as those over gRPC are. But those that keep a hold or
// give it back are let through: their caller cannot take them to another node.
func (g *Gateway) find(method string) (gatewayMethod, error) {
	m, ok := g.methods[method]
	switch {
	case !ok:
		return m, status.Errorf(codes.Unimplemented, "%s is not available over HTTP", method)
	case g.stopping.Err() != nil && !neverRefused[method]:
		return m, ErrorToStatus(sema.ErrClosed)
	}
	return m, nil
}

// begin returns the context for a call, which ends with the Gateway, too. The hint takes the headers of the answer.
func (g *Gateway) begin(ctx context.Context) (_ context.Context, hint *leaderHint, done func()) {
	hint = new(leaderHint)
	ctx, cancel := context.WithCancel(grpc.NewContextWithServerTransportStream(metadata.NewOutgoingContext(ctx, nil), hint))
	stop := context.AfterFunc(g.life, cancel)
	return ctx, hint, func() { stop(); cancel() }
}

// Invoke implements [grpc.ClientConnInterface]. The reply shares memory with the handler's
// response, which other callers may also use, so it must not be modified.
func (g *Gateway) Invoke(ctx context.Context, method string, request, reply any, opts ...grpc.CallOption) error {
	m, err := g.find(method)
	if err != nil {
		return err
	}
	ctx, hint, done := g.begin(ctx)
	defer done()
	resp, err := m.unary.Handler(m.service, ctx, func(to any) error {
		proto.Merge(to.(proto.Message), request.(proto.Message)) // interceptors change requests
		return nil
	}, g.through.interceptUnary)
	if err != nil {
		return ErrorToStatus(err)
	}
	for _, o := range opts {
		if header, ok := o.(grpc.HeaderCallOption); ok && hint.leader() != "" {
			*header.HeaderAddr = metadata.Pairs(LeaderKey, hint.leader())
		}
	}
	share(reply, resp)
	return nil
}

// share gives an empty message the fields of another one, without copying lists and messages in them.
func share(to, from any) {
	m := to.(proto.Message).ProtoReflect()
	from.(proto.Message).ProtoReflect().Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		m.Set(field, value)
		return true
	})
}

// NewStream implements [grpc.ClientConnInterface]. Only server streaming is supported.
func (g *Gateway) NewStream(ctx context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	m, err := g.find(method)
	if err != nil {
		return nil, err
	}
	ctx, _, done := g.begin(ctx)
	s := &gatewayStream{ctx: ctx, request: make(chan proto.Message, 1), answers: make(chan proto.Message), ended: make(chan struct{})}
	g.streams.Go(func() { // ends with ctx at the latest
		defer done()
		defer close(s.ended)
		info := &grpc.StreamServerInfo{FullMethod: method, IsServerStream: true}
		s.err = g.through.interceptStream(m.service, gatewayServerStream{s}, info, m.stream.Handler)
	})
	return s, nil
}

// stop ends what is still under way, and waits for it. All requests must have ended.
func (g *Gateway) stop() {
	g.end()
	g.streams.Wait()
}

// gatewayStream is the client's side of a stream without a connection. As with any stream, the caller reads it to its
// end or cancels ctx.
type gatewayStream struct {
	ctx     context.Context
	request chan proto.Message
	answers chan proto.Message
	ended   chan struct{} // closed after err is set
	err     error
}

// Header implements [grpc.ClientStream].
func (s *gatewayStream) Header() (metadata.MD, error) { return nil, nil }

// Trailer implements [grpc.ClientStream].
func (s *gatewayStream) Trailer() metadata.MD { return nil }

// CloseSend implements [grpc.ClientStream].
func (s *gatewayStream) CloseSend() error { return nil }

// Context implements [grpc.ClientStream].
func (s *gatewayStream) Context() context.Context { return s.ctx }

// SendMsg implements [grpc.ClientStream]. There is one request.
func (s *gatewayStream) SendMsg(m any) error {
	s.request <- m.(proto.Message)
	return nil
}

// RecvMsg implements [grpc.ClientStream].
func (s *gatewayStream) RecvMsg(m any) error {
	select {
	case answer := <-s.answers:
		share(m, answer)
		return nil
	case <-s.ended:
	}
	if s.err == nil {
		return io.EOF
	}
	return ErrorToStatus(s.err)
}

// gatewayServerStream is the server's side.
type gatewayServerStream struct{ *gatewayStream }

// SetHeader implements [grpc.ServerStream].
func (s gatewayServerStream) SetHeader(metadata.MD) error { return nil }

// SendHeader implements [grpc.ServerStream].
func (s gatewayServerStream) SendHeader(metadata.MD) error { return nil }

// SetTrailer implements [grpc.ServerStream].
func (s gatewayServerStream) SetTrailer(metadata.MD) {}

// RecvMsg implements [grpc.ServerStream].
func (s gatewayServerStream) RecvMsg(m any) error {
	select {
	case request := <-s.request:
		proto.Merge(m.(proto.Message), request)
		return nil
	case <-s.ctx.Done():
		return status.FromContextError(s.ctx.Err()).Err()
	}
}

// SendMsg implements [grpc.ServerStream].
func (s gatewayServerStream) SendMsg(m any) error {
	select {
	case s.answers <- m.(proto.Message):
		return nil
	case <-s.ctx.Done():
		return status.FromContextError(s.ctx.Err()).Err()
	}
}
