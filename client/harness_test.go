package client_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"go.uber.org/goleak"
	"google.golang.org/grpc"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const timeout = 30 * time.Second

// testNode is a gRPC server with a fake backend. Nodes share no state, so these tests cannot show that
// a retry takes effect only once; the state machine's tests do.
type testNode struct {
	fakenode.Node
	addr string
	kill func() // stops the node and closes its connections immediately
	// names holds the results of Member, one per call. If it is empty, the fake backend responds.
	names []string
}

// serve starts a node. If peers is not nil, the node forwards calls to the leader.
func serve(t testing.TB, peers *rpcclient.Peers) *testNode {
	t.Helper()
	return serveAt(t, "127.0.0.1:0", peers)
}

func serveAt(t testing.TB, addr string, peers *rpcclient.Peers) *testNode {
	t.Helper()
	m := new(testNode)
	var err error
	if m.addr, m.kill, err = start(addr, transport.ServerConfig{NodeID: "test", Backend: m, Peers: peers}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(m.kill)
	return m
}

// start runs a server on addr until kill is called. It returns the actual address.
func start(addr string, cfg transport.ServerConfig) (at string, kill func(), err error) {
	lis, at, err := listen(addr)
	if err != nil {
		return "", nil, err
	}
	server := transport.NewServer(cfg)
	server.SetServing(true)
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = server.Serve(lis)
	}()
	return at, sync.OnceFunc(func() {
		now, cancel := context.WithCancel(context.Background())
		cancel()
		server.Stop(now)
		<-done
	}), nil
}

// newPeers returns Peers for nodes that forward calls. In these tests, a node's Raft address is its
// gRPC address.
func newPeers(t testing.TB) *rpcclient.Peers {
	peers := rpcclient.NewPeers(dialNode)
	t.Cleanup(func() { _ = peers.Close() })
	return peers
}

// follow makes m a follower of the leader at raftAddr. It redirects clients to grpcAddr.
func (m *testNode) follow(raftAddr, grpcAddr string) {
	m.Intercept(func(context.Context, any, func() error) error {
		return &sema.NotLeaderError{Leader: sema.Leader{ID: "leader", RaftAddr: raftAddr, GRPCAddr: grpcAddr}}
	})
}

// failNext makes m fail the next requests with errs, without applying them. A nil error lets its
// request through. All later requests succeed.
func (m *testNode) failNext(errs ...error) {
	var mu sync.Mutex
	m.Intercept(func(_ context.Context, _ any, apply func() error) error {
		mu.Lock()
		defer mu.Unlock()
		if len(errs) == 0 {
			return apply()
		}
		err := errs[0]
		errs = errs[1:]
		if err == nil {
			return apply()
		}
		return err
	})
}

// hang makes m accept requests without responding. It returns a channel of those requests.
func (m *testNode) hang() (requested <-chan any) {
	requests := make(chan any, 1000)
	m.Intercept(func(ctx context.Context, req any, _ func() error) error {
		requests <- req
		<-ctx.Done()
		return ctx.Err()
	})
	return requests
}

// refusingAddr returns an address that refuses connections.
func refusingAddr(t testing.TB) string {
	t.Helper()
	lis, addr, err := listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	return addr
}

// silentAddr returns an address that accepts connections but never responds.
func silentAddr(t testing.TB) string {
	t.Helper()
	lis, addr, err := listen("127.0.0.1:0") // Accept is never called
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { lis.Close() })
	return addr
}

// dial returns a client with a long try timeout and short backoffs.
func dial(t testing.TB, endpoints ...string) *client.Client {
	t.Helper()
	return dialWith(t, client.Config{Endpoints: endpoints, TryTimeout: time.Minute, BackoffBase: time.Millisecond, BackoffMax: 20 * time.Millisecond})
}

func dialWith(t testing.TB, cfg client.Config) *client.Client {
	t.Helper()
	cfg.DialOptions = append([]grpc.DialOption{grpc.WithContextDialer(dialNode)}, cfg.DialOptions...)
	if cfg.LookupHost == nil {
		cfg.LookupHost = func(context.Context, string) ([]string, error) { return nil, errors.New("no name service") }
	}
	c, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	return c
}

// withTimeout returns a context that expires after d.
func withTimeout(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func mustAcquire(t *testing.T, svc sema.Service, name string) sema.Info {
	t.Helper()
	info, err := svc.Acquire(withTimeout(t, testutil.Timeout), name, "me", timeout)
	if err != nil || info.Status != sema.Acquired {
		t.Fatalf("acquire %s: %v, %v", name, info.Status, err)
	}
	return info
}

// acquires returns the acquire requests that m has received.
func (m *testNode) acquires() (all []wire.AcquireRequest) {
	for _, req := range m.Requests() {
		if req, ok := req.(wire.AcquireRequest); ok {
			all = append(all, req)
		}
	}
	return all
}

// serveGRPC runs a plain gRPC server until the test ends, and returns its address.
func serveGRPC(t testing.TB, server *grpc.Server) string {
	t.Helper()
	lis, addr, err := listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(lis) })
	t.Cleanup(func() {
		server.Stop()
		serving.Wait()
	})
	return addr
}

// serveTLS starts a node with a certificate for example.com, 127.0.0.1 and ::1. It returns the
// node's address, and the roots that trust the certificate.
func serveTLS(t testing.TB, addr string) (at string, roots *x509.CertPool, kill func()) {
	t.Helper()
	at, kill, err := start(addr, transport.ServerConfig{NodeID: "n1", Backend: new(fakenode.Node),
		TLS: &tls.Config{Certificates: []tls.Certificate{certificate}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(kill)
	roots = x509.NewCertPool()
	roots.AddCert(certificate.Leaf)
	return at, roots, kill
}

// certificate is the self-signed certificate of package httptest. Its validity includes the date at
// which virtual time starts.
var certificate = func() tls.Certificate {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	return server.TLS.Certificates[0]
}()

// warningsTo returns a logger that writes warnings and errors to w.
func warningsTo(w io.Writer) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Output: w, Level: hclog.Warn})
}
