package transport_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/semanode/sema/internal/fakenode"
	"github.com/semanode/sema/internal/network/connlimit"
	"github.com/semanode/sema/internal/network/pki"
	"github.com/semanode/sema/internal/testutil/pkitest"
	"github.com/semanode/sema/transport"
	"github.com/semanode/sema/transport/semav1"
)

// At its connection limit, a server rejects new connections until one is closed.
func TestConnectionLimitRejectsNewConnections(t *testing.T) {
	ca := pkitest.New(t)
	s := serveTLS(t, ca, 2)
	first, client := s.dial(t, ca)
	defer first.Close()
	get := func(c semav1.SemaClient) error {
		_, err := c.Get(testContext(t), &semav1.GetRequest{Name: "a"}, grpc.WaitForReady(true))
		return expectNotFound(err)
	}
	if err := get(client); err != nil {
		t.Fatal(err)
	}
	second, client := s.dial(t, ca)
	if err := get(client); err != nil {
		t.Fatal(err)
	}
	third, client := s.dial(t, ca)
	defer third.Close()
	third.Connect()
	await(t, "the rejection is logged", func() bool { return strings.Contains(s.log.String(), "connection limit reached") })
	if third.GetState() == connectivity.Ready {
		t.Error("the third connection was accepted")
	}
	second.Close()
	if err := get(client); err != nil {
		t.Errorf("after a connection was closed: %v", err)
	}
}

// spoofingListener is a listener whose connections report the remote address in from.
type spoofingListener struct {
	net.Listener
	from atomic.Pointer[net.TCPAddr]
}

type spoofedConn struct {
	net.Conn
	from *net.TCPAddr
}

func (c spoofedConn) RemoteAddr() net.Addr { return c.from }

func (l *spoofingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return spoofedConn{conn, l.from.Load()}, err
}

// At the limit, the address with the most connections loses one to an address that has none. It keeps
// its other connections, but cannot open a new one.
func TestOneMachineDoesNotTakeAllConnections(t *testing.T) {
	lis := &spoofingListener{Listener: listen(t)}
	log := &logged{}
	server := transport.NewServer(transport.ServerConfig{NodeID: "n1", Backend: new(fakenode.Node), MaxConns: 4, Logger: hclog.New(&hclog.LoggerOptions{Output: log})})
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = server.Serve(lis)
	}()
	defer func() {
		server.Stop(withTimeout(t, 0))
		<-done
	}()
	connect := func(from string) *grpc.ClientConn {
		t.Helper()
		lis.from.Store(&net.TCPAddr{IP: net.ParseIP(from), Port: 1})
		conn, err := grpc.NewClient("passthrough:///"+lis.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	get := func(conn *grpc.ClientConn) error {
		_, err := semav1.NewSemaClient(conn).Get(testContext(t), &semav1.GetRequest{Name: "a"}, grpc.WaitForReady(true))
		return expectNotFound(err)
	}
	var greedy []*grpc.ClientConn
	for i := range 4 { // different addresses in the same /64
		conn := connect(fmt.Sprint("2001:db8::", i+1))
		greedy = append(greedy, conn)
		if err := get(conn); err != nil {
			t.Fatal(err)
		}
	}
	other := connect("192.0.2.1")
	if err := get(other); err != nil {
		t.Fatalf("another address: %v", err)
	}
	await(t, "the newest connection of the busiest address is closed", func() bool { return greedy[3].GetState() != connectivity.Ready })
	lis.from.Store(&net.TCPAddr{IP: net.ParseIP("2001:db8::1"), Port: 1})
	rejections := strings.Count(log.String(), "connection limit reached")
	greedy[3].Connect()
	await(t, "its new connection is rejected", func() bool { return strings.Count(log.String(), "connection limit reached") > rejections })
	for _, conn := range append(greedy[:3], other) {
		if conn.GetState() != connectivity.Ready {
			t.Error("another connection was closed too")
		}
	}
}

// When there are too many unauthenticated connections, the oldest is closed. Authenticated clients stay
// connected.
func TestUnauthenticatedConnectionsDoNotEvictClients(t *testing.T) {
	ca := pkitest.New(t)
	s := serveTLS(t, ca, 10_000)
	conn, client := s.dial(t, ca)
	defer conn.Close()
	get := func() error {
		_, err := client.Get(testContext(t), &semav1.GetRequest{Name: "a"}, grpc.WaitForReady(true))
		return expectNotFound(err)
	}
	if err := get(); err != nil {
		t.Fatal(err)
	}
	// gRPC uses a connection shortly before it reports it as ready.
	await(t, "the client is connected", func() bool { return conn.GetState() == connectivity.Ready })
	lost := make(chan bool, 1)
	ctx, cancel := context.WithCancel(t.Context())
	go func() { lost <- conn.WaitForStateChange(ctx, connectivity.Ready) }()
	first := dialSilently(t, s.addr)
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		_, _ = io.Copy(io.Discard, first)
	}()
	start := time.Now()
	for range connlimit.MaxPending {
		dialSilently(t, s.addr)
	}
	dialled := time.Since(start)
	<-gone
	if took := time.Since(start); took > 9*time.Second && dialled < 5*time.Second {
		t.Errorf("the first stranger went by its timeout, after %v, and not to make room", took)
	}
	if err := get(); err != nil {
		t.Error(err)
	}
	cancel()
	if <-lost {
		t.Error("the client lost its connection")
	}
}

func dialSilently(t *testing.T, addr string) io.ReadWriteCloser {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// The server logs failed TLS handshakes, which gRPC does not.
func TestRejectedCertificatesAreLogged(t *testing.T) {
	ca := pkitest.New(t)
	for name, s := range map[string]struct {
		config *tls.Config
		why    string
	}{
		"other CA":            {pkitest.New(t).Config(pkitest.AsClient), "unknown authority"},
		"without certificate": {&tls.Config{}, "didn't provide a certificate"},
		"expired": {ca.Config(func(r *pki.Request) {
			pkitest.AsClient(r)
			r.From, r.To = time.Now().Add(-2*time.Hour), time.Now().Add(-time.Hour)
		}), "expired"},
		"not yet valid": {ca.Config(func(r *pki.Request) {
			pkitest.AsClient(r)
			r.From = time.Now().Add(time.Hour)
		}), "not yet valid"},
	} {
		t.Run(name, func(t *testing.T) {
			server := serveTLS(t, ca, 100)
			s.config.RootCAs, s.config.NextProtos, s.config.ServerName = ca.Pool(), []string{"h2"}, "127.0.0.1"
			conn, err := tls.Dial("tcp", server.addr, s.config)
			if err == nil { // in TLS 1.3, the server rejects a certificate after the client's handshake is complete
				_, err = io.ReadAll(conn)
				conn.Close()
			}
			if err == nil {
				t.Error("the connection was accepted")
			}
			await(t, "the log contains "+s.why, func() bool { return strings.Contains(server.log.String(), s.why) })
		})
	}
}
