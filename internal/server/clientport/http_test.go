package clientport

import (
	"bufio"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/credentials"

	"github.com/semanode/sema/internal/lib/network/pki"
	"github.com/semanode/sema/internal/testutil/pkitest"
)

// pipes is a listener for in-memory connections.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	conn, ok := <-p
	if !ok {
		return nil, net.ErrClosed
	}
	return conn, nil
}
func (p pipes) Close() error   { close(p); return nil }
func (p pipes) Addr() net.Addr { return &net.TCPAddr{} }

// connect connects a client to a port and imitates gRPC: it sets a deadline, runs the handshake and
// clears the deadline. The server's connection arrives on http if the port dispatches it to HTTP, and
// on grpc otherwise.
func connect(t *testing.T, port *Port, config *tls.Config) (client net.Conn, grpc <-chan net.Conn, http <-chan net.Conn) {
	t.Helper()
	waiting := make(pipes, 1)
	lis := port.Listen(waiting)
	near, far := net.Pipe()
	waiting <- far
	raw, err := lis.Accept()
	if err != nil {
		t.Fatal(err)
	}
	toGRPC := make(chan net.Conn, 1)
	toHTTP := make(chan net.Conn, 1)
	go func() {
		defer close(toHTTP)
		if conn, err := port.HTTP().Accept(); err == nil {
			toHTTP <- conn
		}
	}()
	go func() {
		defer close(toGRPC)
		_ = raw.SetDeadline(time.Now().Add(10 * time.Second))
		conn, _, err := port.Credentials(config).ServerHandshake(raw)
		_ = raw.SetDeadline(time.Time{})
		switch {
		case err == nil:
			toGRPC <- conn
		case !errors.Is(err, credentials.ErrConnDispatched):
			_ = raw.Close()
		}
		if !errors.Is(err, credentials.ErrConnDispatched) {
			_ = port.HTTP().Close() // there is no other connection
		}
	}()
	t.Cleanup(func() { _ = errors.Join(near.Close(), lis.Close(), port.HTTP().Close()) }) // a pipe closes without an error
	return near, toGRPC, toHTTP
}

// One port serves both protocols, with or without ALPN. The first bytes may be split in any way, and
// none are lost.
func TestBothProtocolsAtOnePort(t *testing.T) {
	t.Parallel()
	const request = "GET / HTTP/1.1\r\nHost: a\r\n\r\n"
	for _, tc := range []struct {
		about  string
		tls    bool
		offers []string // ALPN protocols
		sends  string
		http   bool
	}{
		{"gRPC", false, nil, http2.ClientPreface, false},
		{"HTTP", false, nil, request, true},
		{"TLS on a plaintext port", false, nil, "\x16\x03\x01\x06\xb8\x01", false},
		{"gRPC over TLS", true, []string{"h2"}, http2.ClientPreface, false},
		{"HTTP over TLS", true, []string{"http/1.1"}, request, true},
		{"a browser", true, []string{"h2", "http/1.1"}, request, true},
		{"gRPC over TLS without ALPN", true, nil, http2.ClientPreface, false},
		{"HTTP over TLS without ALPN", true, nil, request, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			ca := pkitest.New(t)
			var config *tls.Config
			if tc.tls {
				current := ca.Config(nil)
				config = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return current, nil }} // as a node configures it
			}
			client, grpc, http := connect(t, New(Config{MaxConns: 1, HTTP: true}), config)
			if tc.tls {
				client = tls.Client(client, &tls.Config{RootCAs: ca.Pool(), ServerName: "127.0.0.1", NextProtos: tc.offers})
			}
			go func() {
				for _, b := range []byte(tc.sends) {
					time.Sleep(10 * time.Millisecond) // of virtual time
					if _, err := client.Write([]byte{b}); err != nil {
						return // the test has failed
					}
				}
			}()
			conn, ok := <-grpc
			if tc.http {
				conn, ok = <-http
			}
			if !ok {
				t.Fatalf("%s: the connection did not reach the expected server", tc.about)
			}
			got := make([]byte, len(tc.sends))
			if _, err := io.ReadFull(conn, got); err != nil || string(got) != tc.sends {
				t.Errorf("%s: read %q, %v", tc.about, got, err)
			}
			_ = conn.Close()
		})
	}
}

// A silent client is disconnected at the handshake deadline. A probe that disconnects is cleaned up
// immediately.
func TestSilentClientsAreNotDispatched(t *testing.T) {
	t.Parallel()
	for _, patient := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			client, grpc, http := connect(t, New(Config{MaxConns: 1, HTTP: true}), nil)
			start := time.Now()
			if _, err := client.Write([]byte("PR")); err != nil {
				t.Fatal(err)
			}
			if !patient {
				_ = client.Close()
			}
			for _, server := range []<-chan net.Conn{grpc, http} {
				if conn := <-server; conn != nil {
					t.Error("the connection was dispatched to a server")
				}
			}
			if took := time.Since(start); patient != (took == 10*time.Second) {
				t.Errorf("the connection closed after %v", took)
			}
		})
	}
}

func TestHTTPConnClosesWhenCertificateExpires(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ca := pkitest.New(t)
		server := ca.Config(nil)
		server.ClientCAs = server.RootCAs
		server.ClientAuth = tls.VerifyClientCertIfGiven
		raw, _, accepted := connect(t, New(Config{MaxConns: 1, HTTP: true}), server)
		config := ca.Config(func(r *pki.Request) {
			pkitest.AsClient(r)
			r.To = time.Now().Add(time.Hour)
		})
		config.ServerName = "127.0.0.1"
		config.NextProtos = []string{"http/1.1"}
		client := tls.Client(raw, config)
		if err := client.Handshake(); err != nil {
			t.Fatal(err)
		}
		conn := <-accepted
		if of := conn.(*HTTPConn).TLS(); of == nil || len(of.VerifiedChains) == 0 {
			t.Error("the connection has no verified client certificate")
		}
		start := time.Now()
		_, _ = io.Copy(io.Discard, conn)
		if took := time.Since(start); (took - time.Hour).Abs() > time.Second {
			t.Errorf("the connection closed after %v", took)
		}
		_ = conn.Close()
	})
}

func TestPlainHTTPOnTLSPortGetsError(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		client, _, _ := connect(t, New(Config{MaxConns: 1, HTTP: true}), pkitest.New(t).Config(nil))
		go func() {
			_, _ = io.WriteString(client, "POST /v1/acquire HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{}")
		}()
		resp, err := http.ReadResponse(bufio.NewReader(client), nil)
		if err != nil {
			t.Fatal(err)
		}
		if body, err := io.ReadAll(resp.Body); err != nil || resp.StatusCode != http.StatusBadRequest || !strings.Contains(string(body), "https") {
			t.Errorf("%s: %s, %v", resp.Status, body, err)
		}
		_ = client.Close()
	})
}
