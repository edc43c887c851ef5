package client_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

func replaceMetadata(ctx context.Context) context.Context {
	return metadata.NewOutgoingContext(ctx, metadata.Pairs("x-tenant", "shop"))
}

func replaceUnaryMetadata(ctx context.Context, method string, req, resp any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker,
	opts ...grpc.CallOption) error {
	return invoke(replaceMetadata(ctx), method, req, resp, conn, opts...)
}

func replaceStreamMetadata(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer,
	opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return open(replaceMetadata(ctx), desc, conn, method, opts...)
}

// replacingStatsHandler runs after all interceptors.
type replacingStatsHandler struct{}

func (replacingStatsHandler) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context {
	return replaceMetadata(ctx)
}

func (replacingStatsHandler) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context {
	return ctx
}
func (replacingStatsHandler) HandleRPC(context.Context, stats.RPCStats)   {}
func (replacingStatsHandler) HandleConn(context.Context, stats.ConnStats) {}

// replacingInterceptors has each way in which a program can replace the metadata.
var replacingInterceptors = map[string][]grpc.DialOption{
	"single":        {grpc.WithUnaryInterceptor(replaceUnaryMetadata), grpc.WithStreamInterceptor(replaceStreamMetadata)},
	"stats handler": {grpc.WithStatsHandler(replacingStatsHandler{})},
	"chained":       {grpc.WithChainUnaryInterceptor(replaceUnaryMetadata), grpc.WithChainStreamInterceptor(replaceStreamMetadata)},
}

// unreadableNode treats every client as one without the read permission.
type unreadableNode struct{ *clusterNode }

func (unreadableNode) Status(context.Context, wire.StatusRequest) (sema.ClusterStatus, error) {
	return sema.ClusterStatus{}, sema.ErrDenied
}

func TestInterceptorCannotDisableClusterCheck(t *testing.T) {
	serveCluster := func(t *testing.T, id string) *clusterNode {
		m := new(clusterNode)
		m.id.Store(id)
		var err error
		if m.addr, m.kill, err = start("127.0.0.1:0", transport.ServerConfig{NodeID: "test", Backend: unreadableNode{m}}); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(m.kill)
		return m
	}
	for name, options := range replacingInterceptors {
		for _, leadersCluster := range []string{"home", "other"} {
			t.Run(name+", leader in "+leadersCluster, virtual(func(t *testing.T) {
				follower := serveCluster(t, "home")
				leader := serveCluster(t, leadersCluster)
				follower.follow(leader.addr, leader.addr)
				c := dialWith(t, client.Config{Endpoints: []string{follower.addr}, DialOptions: options})
				_, err := c.Acquire(withTimeout(t, 5*time.Second), "job", "me", timeout)
				if arrived := len(leader.acquires()) > 0; arrived != (leadersCluster == "home") {
					t.Errorf("the acquire arrived at the leader: %v; its error is %v", arrived, err)
				}
			}))
		}
	}
}

// requestHeaders makes a call of each kind, and returns the headers that a server receives, by method.
func requestHeaders(t *testing.T, options []grpc.DialOption) map[string]metadata.MD {
	var mu sync.Mutex
	headers := map[string]metadata.MD{}
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		mu.Lock()
		defer mu.Unlock()
		method, _ := grpc.MethodFromServerStream(stream)
		headers[method], _ = metadata.FromIncomingContext(stream.Context())
		return status.Error(codes.Unavailable, "only recording")
	}))
	c := dialWith(t, client.Config{Endpoints: []string{serveGRPC(t, server)}, DialOptions: options, Logger: hclog.NewNullLogger()})
	_, _ = c.Acquire(withTimeout(t, time.Second), "job", "me", timeout) // every call fails
	_, _ = c.Status(withTimeout(t, time.Second))
	for range c.Watch(withTimeout(t, time.Second), "") {
	}
	server.Stop()
	mu.Lock()
	defer mu.Unlock()
	return headers
}

func TestInterceptorCannotDisableWatchKeepalives(t *testing.T) {
	for name, options := range replacingInterceptors {
		t.Run(name, virtual(func(t *testing.T) {
			header := requestHeaders(t, options)[semav1.Watcher_Watch_FullMethodName]
			if len(header.Get(wire.KeepaliveKey)) != 1 || len(header.Get("x-tenant")) != 1 {
				t.Errorf("the watch has the header %v, want the client's key and the program's", header)
			}
		}))
	}
}

// Proxies may route by the content type.
func TestContentTypes(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		headers := requestHeaders(t, nil)
		for method, want := range map[string]string{
			semav1.Sema_Exchange_FullMethodName: "application/grpc+proto",
			semav1.Sema_Status_FullMethodName:   "application/grpc",
			semav1.Watcher_Watch_FullMethodName: "application/grpc",
		} {
			if got := headers[method].Get("content-type"); len(got) != 1 || got[0] != want {
				t.Errorf("%s has the content type %q, want %q", method, got, want)
			}
		}
	})
}
