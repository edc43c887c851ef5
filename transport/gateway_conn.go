package transport

import (
	"context"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/semanode/sema/internal/wire"
)

// This file adapts a Gateway to generated gRPC clients, for programs that embed a Server with their
// own HTTP handler. Sema's HTTP API does not use it.

var _ grpc.ClientConnInterface = (*Gateway)(nil)

// gatewayMethod is a method of a service. One of the two descriptions is set.
type gatewayMethod struct {
	service any
	unary   *grpc.MethodDesc
	stream  *grpc.StreamDesc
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

func (g *Gateway) find(method string) (gatewayMethod, error) {
	m, ok := g.methods[method]
	if !ok {
		return m, status.Errorf(codes.Unimplemented, "%s is not available over HTTP", method)
	}
	return m, nil
}

// Invoke implements [grpc.ClientConnInterface]. The reply shares memory with the handler's
// response, which other callers may also use, so it must not be modified.
func (g *Gateway) Invoke(ctx context.Context, method string, request, reply any, opts ...grpc.CallOption) error {
	m, err := g.find(method)
	if err != nil {
		return err
	}
	header := &headerRecorder{method: method}
	resp, err := m.unary.Handler(m.service, grpc.NewContextWithServerTransportStream(ctx, header), func(to any) error {
		proto.Merge(to.(proto.Message), request.(proto.Message))
		return nil
	}, g.guard.unary)
	if err != nil {
		return wire.ErrorToStatus(err)
	}
	for _, o := range opts {
		if o, ok := o.(grpc.HeaderCallOption); ok {
			*o.HeaderAddr = header.md
		}
	}
	share(reply, resp)
	return nil
}

// headerRecorder is a [grpc.ServerTransportStream] that records the response header.
type headerRecorder struct {
	method string
	md     metadata.MD
}

func (h *headerRecorder) Method() string                  { return h.method }
func (h *headerRecorder) SetHeader(md metadata.MD) error  { h.md = metadata.Join(h.md, md); return nil }
func (h *headerRecorder) SendHeader(md metadata.MD) error { return h.SetHeader(md) }
func (h *headerRecorder) SetTrailer(metadata.MD) error    { return nil }

// NewStream implements [grpc.ClientConnInterface]. Only server streaming is supported.
func (g *Gateway) NewStream(ctx context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	m, err := g.find(method)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(g.aborted, cancel)
	s := &gatewayStream{localStream: newLocalStream[proto.Message](ctx), request: make(chan proto.Message, 1)}
	g.guard.handlers.Go(func() { // exits when ctx is done, at the latest
		defer cancel()
		defer stop()
		defer close(s.ended)
		s.err = g.guard.stream(m.service, gatewayServerStream{s},
			&grpc.StreamServerInfo{FullMethod: method, IsServerStream: true}, m.stream.Handler)
	})
	return s, nil
}

// share makes the empty message to a shallow copy of from. The two then share their lists and nested
// messages.
func share(to, from any) {
	m := to.(proto.Message).ProtoReflect()
	from.(proto.Message).ProtoReflect().Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		m.Set(field, value)
		return true
	})
}

// gatewayStream is the client side of an in-process stream. As with any gRPC stream, the caller must
// read it to its end or cancel ctx.
type gatewayStream struct {
	*localStream[proto.Message]
	request chan proto.Message
}

// SendMsg implements [grpc.ClientStream]. It must be called only once.
func (s *gatewayStream) SendMsg(m any) error {
	s.request <- m.(proto.Message)
	return nil
}

func (s *gatewayStream) RecvMsg(m any) error {
	response, err := s.Recv()
	if err == nil {
		share(m, response)
		return nil
	}
	if s.err == nil {
		return io.EOF
	}
	return wire.ErrorToStatus(s.err)
}

// gatewayServerStream is the server side of a gatewayStream.
type gatewayServerStream struct{ *gatewayStream }

func (s gatewayServerStream) SetHeader(metadata.MD) error { return nil }

func (s gatewayServerStream) SendHeader(metadata.MD) error { return nil }

func (s gatewayServerStream) SetTrailer(metadata.MD) {}

func (s gatewayServerStream) RecvMsg(m any) error {
	select {
	case request := <-s.request:
		proto.Merge(m.(proto.Message), request)
		return nil
	case <-s.ctx.Done():
		return status.FromContextError(s.ctx.Err()).Err()
	}
}

func (s gatewayServerStream) SendMsg(m any) error {
	select {
	case s.messages <- m.(proto.Message):
		return nil
	case <-s.ctx.Done():
		return status.FromContextError(s.ctx.Err()).Err()
	}
}
