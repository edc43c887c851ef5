package transport_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/semanode/sema/internal/lib/network/connlimit"
	"github.com/semanode/sema/internal/lib/network/pki"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/pkitest"
	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

// At its connection limit, a server rejects new connections until one is closed.
func TestConnectionLimitRejectsNewConnections(t *testing.T) {
	virtual(t, func(t *testing.T) {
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
		testutil.Until(t, "the rejection is logged", func() bool { return strings.Contains(s.log.String(), "connection limit reached") })
		if third.GetState() == connectivity.Ready {
			t.Error("the third connection was accepted")
		}
		second.Close()
		if err := get(client); err != nil {
			t.Errorf("after a connection was closed: %v", err)
		}
	})
}

// At the limit, the address with the most connections loses one to an address that has none. It keeps
// its other connections, but cannot open a new one.
func TestOneMachineDoesNotTakeAllConnections(t *testing.T) {
	virtual(t, func(t *testing.T) {
		lis := &addrListener{Listener: listen(t)}
		log := new(testutil.Buffer)
		server := transport.NewServer(transport.ServerConfig{NodeID: "n1", Backend: new(fakenode.Node), MaxConns: 4, Logger: hclog.New(&hclog.LoggerOptions{Output: log})})
		runServer(t, server, lis)
		connect := func(from string) *grpc.ClientConn {
			t.Helper()
			lis.setRemote(net.JoinHostPort(from, "1"))
			return dialGRPC(t, lis.Addr().String())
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
		testutil.Until(t, "the newest connection of the busiest address is closed", func() bool { return greedy[3].GetState() != connectivity.Ready })
		lis.setRemote("[2001:db8::1]:1")
		rejections := strings.Count(log.String(), "connection limit reached")
		greedy[3].Connect()
		testutil.Until(t, "its new connection is rejected", func() bool { return strings.Count(log.String(), "connection limit reached") > rejections })
		for _, conn := range append(greedy[:3], other) {
			if conn.GetState() != connectivity.Ready {
				t.Error("another connection was closed too")
			}
		}
	})
}

// When there are too many unauthenticated connections, the oldest is closed. Authenticated clients stay
// connected.
func TestUnauthenticatedConnectionsDoNotEvictClients(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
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
		testutil.Until(t, "the client is connected", func() bool { return conn.GetState() == connectivity.Ready })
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
		<-gone
		if took := time.Since(start); took != 0 {
			t.Errorf("the oldest silent connection was closed after %v, want an immediate eviction", took)
		}
		if err := get(); err != nil {
			t.Error(err)
		}
		cancel()
		if <-lost {
			t.Error("the client lost its connection")
		}
	})
}

// The server logs failed TLS handshakes, which gRPC does not.
func TestRejectedCertificatesAreLogged(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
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
			server := serveTLS(t, ca, 100)
			s.config.RootCAs = ca.Pool()
			s.config.NextProtos = []string{"h2"}
			conn, err := dialTLS(t, server.addr, s.config)
			if err == nil { // in TLS 1.3, the server rejects a certificate after the client's handshake is complete
				_, err = io.ReadAll(conn)
				conn.Close()
			}
			if err == nil {
				t.Errorf("%s: the connection was accepted", name)
			}
			testutil.Until(t, "the log contains "+s.why, func() bool { return strings.Contains(server.log.String(), s.why) })
		}
	})
}
