package transport_test

import (
	"context"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/grpc"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/server/dispatch"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

func TestMain(m *testing.M) {
	if dir := os.Getenv(attackDir); dir != "" {
		os.Exit(attacker(dir))
	}
	goleak.VerifyTestMain(m)
}

// testNode is a server with a fake backend and a connected client. It has one address for both clients
// and other nodes.
type testNode struct {
	fakenode.Node
	client semav1.SemaClient
	id     string
	addr   string
	conn   *grpc.ClientConn
	server *transport.Server
	kill   func() // stops the server immediately and closes its connections
}

// serve starts a node. If peers is not nil, it forwards calls to the leader.
func serve(t testing.TB, id string, peers *rpcclient.Peers) *testNode {
	t.Helper()
	return serveAwaiting(t, id, peers, nil)
}

// serveAwaiting starts a node whose calls wait for a leader.
func serveAwaiting(t testing.TB, id string, peers *rpcclient.Peers, leaders dispatch.Leaders) *testNode {
	t.Helper()
	return serveBackend(t, id, nil, peers, leaders)
}

// serveBackend starts a node with the given backend.
func serveBackend(t testing.TB, id string, backend wire.Backend, peers *rpcclient.Peers, leaders dispatch.Leaders) *testNode {
	t.Helper()
	return serveWith(t, transport.ServerConfig{NodeID: id, Backend: backend, Peers: peers, Leaders: leaders})
}

// serveWith starts a node. If cfg has no backend, it uses the embedded fake.
func serveWith(t testing.TB, cfg transport.ServerConfig) *testNode {
	t.Helper()
	lis := listen(t)
	m := &testNode{id: cfg.NodeID, addr: lis.Addr().String()}
	if cfg.Backend == nil {
		cfg.Backend = &m.Node
	}
	m.server = transport.NewServer(cfg)
	m.kill = runServer(t, m.server, lis)
	m.conn = dialGRPC(t, m.addr, rpcclient.SentOption())
	m.client = semav1.NewSemaClient(m.conn)
	return m
}

// runServer serves lis until the test ends or kill is called, which stops the server immediately.
func runServer(t testing.TB, server *transport.Server, lis net.Listener) (kill func()) {
	var wg sync.WaitGroup
	wg.Go(func() { _ = server.Serve(lis) })
	kill = func() {
		expired, cancel := context.WithCancel(context.Background())
		cancel()
		server.Stop(expired)
		wg.Wait()
	}
	t.Cleanup(kill)
	return kill
}

// runGRPC serves a plain gRPC server until the test ends, and returns its address.
func runGRPC(t testing.TB, server *grpc.Server) (addr string) {
	lis := listen(t)
	var wg sync.WaitGroup
	wg.Go(func() { _ = server.Serve(lis) })
	t.Cleanup(func() { server.Stop(); wg.Wait() })
	return lis.Addr().String()
}

// newPeers returns Peers that connect to the test's nodes.
func newPeers(t testing.TB) *rpcclient.Peers {
	peers := rpcclient.NewPeers(dialer(t))
	t.Cleanup(func() { _ = peers.Close() })
	return peers
}

// follow makes m respond as a follower of the given leader.
func (m *testNode) follow(id, raftAddr string) {
	m.Intercept(func(context.Context, any, func() error) error {
		return &sema.NotLeaderError{Leader: sema.Leader{ID: id, RaftAddr: raftAddr, GRPCAddr: "clients.of." + id + ":1"}}
	})
}

// withTimeout returns a context that ends after d, or with the test.
func withTimeout(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// testContext returns a context whose timeout only ends a test that hangs.
func testContext(t testing.TB) context.Context { return withTimeout(t, testutil.Timeout) }
