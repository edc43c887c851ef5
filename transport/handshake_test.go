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
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/test/bufconn"

	"github.com/semanode/sema/internal/fakenode"
	"github.com/semanode/sema/internal/network/connlimit"
	"github.com/semanode/sema/internal/network/raftport"
	"github.com/semanode/sema/internal/testutil/pkitest"
	"github.com/semanode/sema/transport"
	"github.com/semanode/sema/transport/semav1"
)

type network struct {
	listen func(t testing.TB) net.Listener
	dial   func(ctx context.Context, lis net.Listener) (net.Conn, error)
}

var loopback = network{listen, func(ctx context.Context, lis net.Listener) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", lis.Addr().String())
}}

var memory = network{func(testing.TB) net.Listener { return bufconn.Listen(64 << 10) }, func(ctx context.Context, lis net.Listener) (net.Conn, error) {
	return lis.(*bufconn.Listener).DialContext(ctx)
}}

// port is one of a node's two ports.
type port struct {
	name string
	dial func() (net.Conn, error)
	use  func(ctx context.Context) error // makes a valid request on a new connection
}

// ports starts a Raft port and a client port, both with TLS.
func ports(t *testing.T, in network) []port {
	ca := pkitest.New(t)
	config := func() *tls.Config { return ca.Config(nil) }
	lis := in.listen(t)
	raft := raftport.NewMux(raftport.MuxConfig{Listener: lis, TLS: config})
	node := raftport.NewMux(raftport.MuxConfig{Listener: in.listen(t), TLS: config, Dial: func(ctx context.Context, _ string) (net.Conn, error) {
		return in.dial(ctx, lis)
	}})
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
		_, _ = raft.Close(), node.Close()
		<-done
	})
	s := serveTLSAt(t, in.listen(t), ca, 10_000)
	return []port{
		{"raft port", func() (net.Conn, error) { return in.dial(t.Context(), lis) }, func(ctx context.Context) error {
			conn, err := node.Dial(ctx, raftport.GuestStream, "raft", "")
			if err != nil {
				return err
			}
			_ = conn.Close() // the peer may have closed it first
			return nil
		}},
		{"client port", func() (net.Conn, error) { return in.dial(t.Context(), s.lis) }, func(ctx context.Context) error {
			conn, client := s.dial(t, ca, grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return in.dial(ctx, s.lis) }))
			defer conn.Close()
			_, err := client.Get(ctx, &semav1.GetRequest{Name: "a"}, grpc.WaitForReady(true))
			return expectNotFound(err)
		}},
	}
}

func expectNotFound(err error) error {
	if err != nil && strings.Contains(err.Error(), "not found") {
		return nil
	}
	return fmt.Errorf("want not found, got %v", err)
}

// tlsServer is a client port that requires client certificates.
type tlsServer struct {
	lis  net.Listener
	addr string
	log  *logged
}

func serveTLS(t testing.TB, ca *pkitest.CA, maxConns int) *tlsServer {
	t.Helper()
	return serveTLSAt(t, listen(t), ca, maxConns)
}

func serveTLSAt(t testing.TB, lis net.Listener, ca *pkitest.CA, maxConns int) *tlsServer {
	t.Helper()
	s := &tlsServer{lis: lis, addr: lis.Addr().String(), log: &logged{}}
	config := ca.Config(nil)
	config.ClientCAs, config.ClientAuth = config.RootCAs, tls.RequireAndVerifyClientCert
	server := transport.NewServer(transport.ServerConfig{NodeID: "n1", Backend: new(fakenode.Node), TLS: config, MaxConns: maxConns,
		Logger: hclog.New(&hclog.LoggerOptions{Output: s.log})})
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = server.Serve(lis)
	}()
	t.Cleanup(func() {
		now, cancel := context.WithCancel(context.Background())
		cancel()
		server.Stop(now)
		<-done
	})
	return s
}

func (s *tlsServer) dial(t testing.TB, ca *pkitest.CA, options ...grpc.DialOption) (*grpc.ClientConn, semav1.SemaClient) {
	t.Helper()
	config := ca.Config(pkitest.AsClient)
	config.ServerName = "127.0.0.1"
	conn, err := grpc.NewClient("passthrough:///"+s.addr, append(options, grpc.WithTransportCredentials(credentials.NewTLS(config)),
		grpc.WithConnectParams(transport.ReconnectParams))...)
	if err != nil {
		t.Fatal(err)
	}
	return conn, semav1.NewSemaClient(conn)
}

// Each port closes a connection that sends invalid data, without a response, and serves the next
// client.
func TestPortsRejectInvalidHandshakes(t *testing.T) {
	for _, p := range ports(t, loopback) {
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
			t.Run(p.name+"/"+name, func(t *testing.T) {
				conn, err := p.dial()
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				_ = conn.SetDeadline(time.Now().Add(patience))
				_, _ = conn.Write(bytes) // the server may close the connection first
				_ = conn.(*net.TCPConn).CloseWrite()
				got, err := io.ReadAll(conn)
				if errors.Is(err, os.ErrDeadlineExceeded) || len(got) > 16 {
					t.Errorf("got %q, %v; want a closed connection without a response", got, err)
				}
				if err := p.use(testContext(t)); err != nil {
					t.Errorf("the next client: %v", err)
				}
			})
		}
	}
}

// A peer that sends its handshake one byte at a time is disconnected at the handshake timeout. Other
// clients are served in the meantime.
func TestSlowLorisIsDisconnected(t *testing.T) {
	t.Parallel()
	hello := append([]byte("\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03"), make([]byte, 501)...) // the start of a ClientHello
	synctest.Test(t, func(t *testing.T) {
		for _, p := range ports(t, memory) {
			conn, err := p.dial()
			if err != nil {
				t.Fatal(err)
			}
			start, closed := time.Now(), make(chan time.Time, 1)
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
	for _, p := range ports(t, loopback) {
		t.Run(p.name, func(t *testing.T) {
			const many = 3 * connlimit.MaxPending
			var open []net.Conn
			defer func() {
				for _, conn := range open {
					conn.Close()
				}
			}()
			var longest time.Duration
			for i := range many {
				conn, err := p.dial()
				if err != nil {
					t.Logf("this machine opens no more than %d connections: %v", i, err)
					if i <= connlimit.MaxPending {
						t.Fatal("too few to show anything")
					}
					break
				}
				open = append(open, conn)
				if i%200 == 0 {
					start := time.Now()
					if err := p.use(testContext(t)); err != nil {
						t.Fatalf("beside %d half open connections: %v", i, err)
					}
					longest = max(longest, time.Since(start))
				}
			}
			t.Logf("beside up to %d half open connections, the longest that somebody took with the handshake was %v", len(open), longest)
		})
	}
}
