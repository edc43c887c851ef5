package transport_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

// dialUnauthenticated opens an HTTP/2 connection to the client port, without a certificate or token.
func dialUnauthenticated(t *testing.T, g *securedNode) (net.Conn, *http2.Framer) {
	t.Helper()
	conn, err := dialTLS(t, g.addr, &tls.Config{RootCAs: g.ca.Pool(), NextProtos: []string{"h2"}})
	if err != nil {
		t.Fatal(err)
	}
	f := http2.NewFramer(conn, conn)
	if _, err := io.WriteString(conn, http2.ClientPreface); err != nil {
		t.Fatal(err)
	}
	if err := f.WriteSettings(); err != nil {
		t.Fatal(err)
	}
	return conn, f
}

// An unauthenticated client starts hundreds of 1 MiB messages and completes none. gRPC alone would
// buffer them all before the client is authenticated.
func TestIncompleteUnauthenticatedMessagesAreLimited(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		log := new(testutil.Buffer)
		g := serveSecured(t, true, func(c *transport.ServerConfig) {
			c.MaxConns = 100
			c.Logger = hclog.New(&hclog.LoggerOptions{Output: log})
		})
		conn, f := dialUnauthenticated(t, g)
		gone := make(chan struct{})
		go func() {
			defer close(gone)
			_, _ = io.Copy(io.Discard, conn)
		}()
		heap := func() uint64 {
			var m runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&m)
			return m.HeapInuse
		}
		before := heap()
		var headers bytes.Buffer
		encode := hpack.NewEncoder(&headers)
		for id := uint32(1); id < 1024; id += 2 {
			headers.Reset()
			for _, h := range [][2]string{{":method", "POST"}, {":scheme", "https"}, {":path", semav1.Sema_Get_FullMethodName}, {":authority", "node"},
				{"content-type", "application/grpc"}, {"te", "trailers"}} {
				_ = encode.WriteField(hpack.HeaderField{Name: h[0], Value: h[1]}) // writes to memory
			}
			err := f.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: headers.Bytes(), EndHeaders: true})
			data := make([]byte, 16<<10)
			binary.BigEndian.PutUint32(data[1:], 1<<20)
			for n := 0; n < 64 && err == nil; n++ {
				err = f.WriteData(id, false, data)
				data = make([]byte, 16<<10)
			}
			if err != nil {
				break // the server closed the connection
			}
		}
		<-gone
		if after := heap(); after > before+32<<20 {
			t.Errorf("the heap has grown from %d to %d MiB", before>>20, after>>20)
		}
		testutil.Until(t, "the reason is logged", func() bool { return strings.Contains(log.String(), "too many incomplete messages") })
	})
}

// Silent and unauthenticated connections do not keep authenticated clients from connecting.
func TestUnauthenticatedConnectionsDoNotBlockClients(t *testing.T) {
	testutil.Slow(t)
	for name, connect := range map[string]func(*testing.T, *securedNode){
		"silent": func(t *testing.T, g *securedNode) { dialSilently(t, g.addr) },
		"unauthenticated": func(t *testing.T, g *securedNode) {
			conn := g.connect("", nil)
			conn.Connect()
			for s := conn.GetState(); s != connectivity.Ready; s = conn.GetState() {
				if !conn.WaitForStateChange(testContext(t), s) {
					t.Fatal("the connection was not accepted")
				}
			}
		},
	} {
		runVirtual(t, name, func(t *testing.T) {
			g := serveSecured(t, true, func(c *transport.ServerConfig) { c.MaxConns = 10 })
			mine := g.client(shipping)
			get := func(c semav1.SemaClient) error {
				_, err := c.Get(testContext(t), &semav1.GetRequest{Name: "shipping/a"}, grpc.WaitForReady(true))
				return expectNotFound(err)
			}
			if err := get(mine); err != nil {
				t.Fatal(err)
			}
			for range 30 {
				connect(t, g)
			}
			if err := get(g.client(shipping)); err != nil {
				t.Errorf("a new client: %v", err)
			}
			if err := get(mine); err != nil {
				t.Errorf("the existing client: %v", err)
			}
		})
	}
}

// A connection that has not completed its handshake does not delay Stop beyond its context.
func TestStopDoesNotWaitForHandshakes(t *testing.T) {
	virtual(t, func(t *testing.T) {
		g := serveSecured(t, true, func(c *transport.ServerConfig) { c.MaxConns = 10 })
		dialSilently(t, g.addr)
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		start := time.Now()
		g.server.Stop(ctx)
		if took := time.Since(start); took > time.Second {
			t.Errorf("Stop took %v, want at most 1s", took)
		}
	})
}
