package transport_test

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/semanode/sema/internal/testkit/gate"
	"github.com/semanode/sema/internal/testkit/memnet"
)

// memoryHosts maps each test that runs in virtual time to its *memnet.Host.
var memoryHosts sync.Map

// virtual runs test in virtual time. The helpers in this file then use an in-memory network for its t.
// For any other test, they use TCP on the loopback interface.
func virtual(t *testing.T, test func(*testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New(memnet.Latency{}, 1)
		memoryHosts.Store(t, network.Host("127.0.0.1", new(gate.Gate)))
		t.Cleanup(func() {
			memoryHosts.Delete(t)
			time.Sleep(time.Minute) // gRPC and net/http close some connections on a timer
			_ = network.Close()
		})
		test(t)
	})
}

// runVirtual runs a subtest in virtual time.
func runVirtual(t *testing.T, name string, test func(*testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { virtual(t, test) })
}

// listen listens on a free port of the test's network.
func listen(t testing.TB) net.Listener {
	t.Helper()
	var lis net.Listener
	var err error
	if host, ok := memoryHosts.Load(t); ok {
		lis, err = host.(*memnet.Host).Listen(t.Context(), "127.0.0.1:0")
		lis = &addrListener{Listener: lis}
	} else {
		lis, err = net.Listen("tcp", "127.0.0.1:0")
	}
	if err != nil {
		t.Fatal(err)
	}
	return lis
}

// closedAddr returns an address that refuses connections.
func closedAddr(t testing.TB) string {
	lis := listen(t)
	_ = lis.Close()
	return lis.Addr().String()
}

type dialFunc = func(ctx context.Context, addr string) (net.Conn, error)

// dialer returns the dial function of the test's network.
func dialer(t testing.TB) dialFunc {
	if host, ok := memoryHosts.Load(t); ok {
		return host.(*memnet.Host).Dial
	}
	return dialTCP
}

func dialTCP(ctx context.Context, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

// dial opens a connection that is closed when the test ends.
func dial(t testing.TB, addr string) net.Conn {
	t.Helper()
	conn, err := dialer(t)(t.Context(), addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// dialSilently opens a connection in virtual time, and waits until the server has accepted it.
func dialSilently(t testing.TB, addr string) net.Conn {
	t.Helper()
	defer synctest.Wait()
	return dial(t, addr)
}

// dialTLS is like dial, and then performs a TLS handshake.
func dialTLS(t testing.TB, addr string, config *tls.Config) (*tls.Conn, error) {
	t.Helper()
	config.ServerName = "127.0.0.1"
	conn := tls.Client(dial(t, addr), config)
	return conn, conn.Handshake()
}

// dialGRPC returns a gRPC connection that is closed when the test ends. By default, it does not use TLS.
func dialGRPC(t testing.TB, addr string, opts ...grpc.DialOption) *grpc.ClientConn {
	t.Helper()
	defaults := []grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(dialer(t))}
	conn, err := grpc.NewClient("passthrough:///"+addr, append(defaults, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// addrListener gives its connections TCP addresses, by which the server recognizes local clients and
// groups connections.
type addrListener struct {
	net.Listener

	mu            sync.Mutex
	local, remote string // if not empty, they replace the addresses of new connections
}

// setRemote makes later connections appear to come from addr.
func (l *addrListener) setRemote(addr string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.remote = addr
}

func (l *addrListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return addrConn{conn, tcpAddr(l.local, conn.LocalAddr()), tcpAddr(l.remote, conn.RemoteAddr())}, nil
}

func tcpAddr(override string, addr net.Addr) net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(cmp.Or(override, addr.String())))
}

type addrConn struct {
	net.Conn
	local, remote net.Addr
}

func (c addrConn) LocalAddr() net.Addr  { return c.local }
func (c addrConn) RemoteAddr() net.Addr { return c.remote }

// listenRemotely returns a listener whose connections appear not to use the loopback interface.
func listenRemotely(t testing.TB) net.Listener {
	return &addrListener{Listener: listen(t), local: "192.0.2.1:7362"}
}
