package transport_test

import (
	"bytes"
	"context"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/fakenode"
	"github.com/semanode/sema/transport"
	"github.com/semanode/sema/transport/semav1"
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
func serve(t testing.TB, id string, peers *transport.Peers) *testNode {
	t.Helper()
	return serveAwaiting(t, id, peers, nil)
}

// serveAwaiting starts a node whose calls wait for a leader.
func serveAwaiting(t testing.TB, id string, peers *transport.Peers, leaders transport.Leaders) *testNode {
	t.Helper()
	return serveBackend(t, id, nil, peers, leaders)
}

// serveBackend starts a node with the given backend.
func serveBackend(t testing.TB, id string, backend transport.Backend, peers *transport.Peers, leaders transport.Leaders) *testNode {
	t.Helper()
	return serveWith(t, transport.ServerConfig{NodeID: id, Backend: backend, Peers: peers, Leaders: leaders})
}

// serveWith starts a node. If cfg has no backend, it uses the embedded fake.
func serveWith(t testing.TB, cfg transport.ServerConfig) *testNode {
	t.Helper()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	m := &testNode{id: cfg.NodeID, addr: lis.Addr().String()}
	if cfg.Backend == nil {
		cfg.Backend = &m.Node
	}
	m.server = transport.NewServer(cfg)
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = m.server.Serve(lis)
	}()
	m.conn, err = grpc.NewClient("passthrough:///"+m.addr, grpc.WithTransportCredentials(insecure.NewCredentials()), transport.SentOption())
	if err != nil {
		t.Fatal(err)
	}
	m.client = semav1.NewSemaClient(m.conn)
	m.kill = sync.OnceFunc(func() {
		now, cancel := context.WithCancel(context.Background())
		cancel()
		m.server.Stop(now)
		<-done
	})
	t.Cleanup(func() {
		_ = m.conn.Close()
		m.kill()
	})
	return m
}

// newPeers returns Peers that connect to the test's nodes.
func newPeers(t testing.TB) *transport.Peers {
	peers := transport.NewPeers(func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	})
	t.Cleanup(func() { _ = peers.Close() })
	return peers
}

// follow makes m respond as a follower of the given leader.
func (m *testNode) follow(id, raftAddr string) {
	m.Intercept(func(context.Context, any, func() error) error {
		return &sema.NotLeaderError{Leader: sema.Leader{ID: id, RaftAddr: raftAddr, GRPCAddr: "clients.of." + id + ":1"}}
	})
}

// patience is how long to wait before a test fails: far longer than anything takes, even with the
// race detector on a busy machine.
const patience = 2 * time.Minute

// withTimeout returns a context that ends after d, or with the test.
func withTimeout(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// await waits until a condition holds, and fails the test with its name if it does not.
func await(t testing.TB, condition string, holds func() bool) {
	t.Helper()
	late := time.NewTimer(patience)
	defer late.Stop()
	again := time.NewTicker(5 * time.Millisecond)
	defer again.Stop()
	for !holds() {
		select {
		case <-late.C:
			t.Fatalf("not within %v: %s", patience, condition)
		case <-again.C:
		}
	}
}

func listen(t testing.TB) net.Listener {
	t.Helper()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return lis
}

// logged is a log that tests can read.
type logged struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *logged) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(p)
}

func (l *logged) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.String()
}

// testContext returns a context whose timeout only ends a test that hangs.
func testContext(t testing.TB) context.Context { return withTimeout(t, patience) }
