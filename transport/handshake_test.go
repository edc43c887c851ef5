package transport_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/lib/network/connlimit"
	"github.com/semanode/sema/internal/server/raftport"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/pkitest"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

// port is one of a node's two ports.
type port struct {
	name string
	addr string
	use  func(ctx context.Context) error // makes a valid request on a new connection
}

// ports starts a Raft port and a client port, both with TLS.
func ports(t *testing.T) []port {
	ca := pkitest.New(t)
	peerTLS := ca.Config(nil)
	config := func() *tls.Config { return peerTLS }
	lis := listen(t)
	raft := raftport.NewMux(raftport.MuxConfig{Listener: lis, TLS: config})
	node := raftport.NewMux(raftport.MuxConfig{Listener: listen(t), TLS: config, Dial: dialer(t)})
	done := make(chan struct{})
	go func() {
		defer close(done)
		guests := raft.Listener(raftport.GuestStream)
		for {
			conn, err := guests.Accept()
			if err != nil {
				return
			}
			_ = conn.Close()
		}
	}()
	t.Cleanup(func() {
		_ = raft.Close()
		_ = node.Close()
		<-done
	})
	s := serveTLS(t, ca, 10_000)
	return []port{
		{"raft port", lis.Addr().String(), func(ctx context.Context) error {
			conn, err := node.Dial(ctx, raftport.GuestStream, lis.Addr().String(), "")
			if err != nil {
				return err
			}
			_ = conn.Close() // the peer may have closed it first
			return nil
		}},
		{"client port", s.addr, func(ctx context.Context) error {
			conn, client := s.dial(t, ca)
			defer conn.Close()
			_, err := client.Get(ctx, &semav1.GetRequest{Name: "a"}, grpc.WaitForReady(true))
			return expectNotFound(err)
		}},
	}
}

func expectNotFound(err error) error {
	if errors.Is(wire.ErrorFromStatus(err), sema.ErrNotFound) {
		return nil
	}
	return fmt.Errorf("got %v, want ErrNotFound", err)
}

// tlsServer is a client port that requires client certificates.
type tlsServer struct {
	addr string
	log  *testutil.Buffer
}

func serveTLS(t testing.TB, ca *pkitest.CA, maxConns int) *tlsServer {
	t.Helper()
	return serveTLSAt(t, listen(t), ca, maxConns)
}

func serveTLSAt(t testing.TB, lis net.Listener, ca *pkitest.CA, maxConns int) *tlsServer {
	t.Helper()
	s := &tlsServer{addr: lis.Addr().String(), log: new(testutil.Buffer)}
	config := ca.Config(nil)
	config.ClientCAs = config.RootCAs
	config.ClientAuth = tls.RequireAndVerifyClientCert
	server := transport.NewServer(transport.ServerConfig{NodeID: "n1", Backend: new(fakenode.Node), TLS: config, MaxConns: maxConns,
		Logger: hclog.New(&hclog.LoggerOptions{Output: s.log})})
	runServer(t, server, lis)
	return s
}

func (s *tlsServer) dial(t testing.TB, ca *pkitest.CA) (*grpc.ClientConn, semav1.SemaClient) {
	t.Helper()
	config := ca.Config(pkitest.AsClient)
	config.ServerName = "127.0.0.1"
	conn := dialGRPC(t, s.addr, grpc.WithTransportCredentials(credentials.NewTLS(config)), grpc.WithConnectParams(rpcclient.ReconnectParams))
	return conn, semav1.NewSemaClient(conn)
}

// Each port closes a connection that sends invalid data, without a response, and serves the next
// client.
func TestPortsRejectInvalidHandshakes(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		for _, p := range ports(t) {
			for name, bytes := range map[string][]byte{
				"http":                    []byte("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"),
				"http/2 in plain text":    []byte(http2.ClientPreface + "\x00\x00\x00\x04\x00\x00\x00\x00\x00"),
				"a node in plain text":    append([]byte("SEMA\x02\x01\x01"), make([]byte, 16)...),
				"nothing":                 {},
				"half a record":           []byte("\x16\x03\x01\x02"),
				"an oversized record":     append([]byte("\x16\x03\x01\xff\xff"), make([]byte, 0xffff)...),
				"an oversized handshake":  append([]byte("\x16\x03\x01\x40\x00\x01\xff\xff\xff"), make([]byte, 0x4000-4)...),
				"endless small records":   bytes.Repeat([]byte("\x16\x03\x01\x00\x01\x01"), 100_000),
				"a truncated ClientHello": []byte("\x16\x03\x01\x00\x05\x01\x00\x01\xfc\x03"),
				"zeros":                   make([]byte, 1<<20),
			} {
				conn := dial(t, p.addr)
				_ = conn.SetDeadline(time.Now().Add(testutil.Timeout))
				_, _ = conn.Write(bytes) // the server may close the connection first
				if got, err := io.ReadAll(conn); errors.Is(err, os.ErrDeadlineExceeded) || len(got) > 16 {
					t.Errorf("%s, %s: got %q, %v; want a closed connection without a response", p.name, name, got, err)
				}
				if err := p.use(testContext(t)); err != nil {
					t.Errorf("%s, %s: the next client: %v", p.name, name, err)
				}
			}
		}
	})
}

// A peer that sends its handshake one byte at a time is disconnected at the handshake timeout. Other
// clients are served in the meantime.
func TestSlowLorisIsDisconnected(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	hello := append([]byte("\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03"), make([]byte, 501)...) // the start of a ClientHello
	virtual(t, func(t *testing.T) {
		for _, p := range ports(t) {
			conn := dial(t, p.addr)
			start := time.Now()
			closed := make(chan time.Time, 1)
			go func() {
				_, _ = conn.Read(make([]byte, 1))
				closed <- time.Now()
			}()
			for i, b := range hello {
				time.Sleep(200 * time.Millisecond)
				if _, err := conn.Write([]byte{b}); err != nil {
					break
				}
				if i%10 == 0 {
					if err := p.use(testContext(t)); err != nil {
						t.Fatalf("%s: another client: %v", p.name, err)
					}
				}
			}
			if took := (<-closed).Sub(start); took > 11*time.Second {
				t.Errorf("%s: disconnected after %v, want at most the handshake timeout", p.name, took)
			}
			_ = conn.Close()
		}
	})
}

// A client can connect while more silent connections are open than a port allows.
func TestHalfOpenConnectionsDoNotBlockClients(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		for _, p := range ports(t) {
			if slowest := connectAmongSilent(t, p, connlimit.MaxPending+200, dialSilently); slowest != 0 {
				t.Errorf("%s: a client waited %v", p.name, slowest)
			}
		}
	})
}

// TestHalfOpenConnectionsLatency measures the same with real sockets.
func TestHalfOpenConnectionsLatency(t *testing.T) {
	testutil.Long(t)
	const silent = 3 * connlimit.MaxPending
	for _, p := range ports(t) {
		t.Run(p.name, func(t *testing.T) {
			t.Logf("with up to %d silent connections, the slowest client took %v", silent, connectAmongSilent(t, p, silent, dial))
		})
	}
}

// connectAmongSilent opens n silent connections, and a valid one after every 200. It returns the longest
// time that a valid one took.
func connectAmongSilent(t *testing.T, p port, n int, dial func(testing.TB, string) net.Conn) (slowest time.Duration) {
	for i := 1; i <= n; i++ {
		dial(t, p.addr)
		if i%200 == 0 {
			start := time.Now()
			if err := p.use(testContext(t)); err != nil {
				t.Fatalf("%s with %d silent connections: %v", p.name, i, err)
			}
			slowest = max(slowest, time.Since(start))
		}
	}
	return slowest
}
