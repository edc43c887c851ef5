package transport_test

import (
	"bytes"
	"net"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/encoding/gzip"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/server/clientport"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

// rawClient sends HTTP/2 frames, so that it can open calls without sending their requests.
type rawClient struct {
	t       *testing.T
	method  string
	conn    net.Conn
	frames  *http2.Framer
	headers bytes.Buffer
	encode  *hpack.Encoder
	last    uint32
}

func dialRaw(t *testing.T, addr string) *rawClient {
	t.Helper()
	conn := dial(t, addr)
	o := &rawClient{t: t, method: semav1.Sema_Get_FullMethodName, conn: conn, frames: http2.NewFramer(conn, conn)}
	o.encode = hpack.NewEncoder(&o.headers)
	_, _ = conn.Write([]byte(http2.ClientPreface))
	_ = o.frames.WriteSettings()
	return o
}

// open opens n more calls, with the token unless it is empty. It returns an error if the server has
// closed the connection. It ignores write errors, which have the same cause.
func (o *rawClient) open(n int, token access.Token) error {
	o.t.Helper()
	fields := []hpack.HeaderField{{Name: ":method", Value: "POST"}, {Name: ":scheme", Value: "http"}, {Name: ":path", Value: o.method},
		{Name: ":authority", Value: "node"}, {Name: "content-type", Value: "application/grpc"}, {Name: "te", Value: "trailers"}, {Name: "grpc-encoding", Value: gzip.Name}}
	if token != "" {
		fields = append(fields, hpack.HeaderField{Name: "authorization", Value: "Bearer " + string(token)})
	}
	for range n {
		o.headers.Reset()
		for _, f := range fields {
			_ = o.encode.WriteField(f) // writes to memory
		}
		o.last += 2
		_ = o.frames.WriteHeaders(http2.HeadersFrameParam{StreamID: o.last - 1, BlockFragment: o.headers.Bytes(), EndHeaders: true})
	}
	_ = o.frames.WritePing(false, [8]byte{1})
	_ = o.conn.SetReadDeadline(time.Now().Add(testutil.Timeout))
	for {
		frame, err := o.frames.ReadFrame()
		if err != nil {
			return err
		}
		if ping, ok := frame.(*http2.PingFrame); ok && ping.IsAck() {
			return nil
		}
	}
}

// Each open call uses memory as soon as its headers arrive. At the limit, the server closes the
// unauthenticated connections that have many calls. Health checks and authenticated clients are not
// affected.
func TestUnauthenticatedCallsAreLimited(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		g := serveSecured(t, false, func(c *transport.ServerConfig) { c.MaxConns = 1000 })
		first := dialRaw(t, g.addr)
		if err := first.open(clientport.MaxAnonymousCalls, ""); err != nil {
			t.Fatalf("at the limit: %v", err)
		}
		second := dialRaw(t, g.addr)
		if err := second.open(clientport.FewAnonymousCalls, unknownToken); err != nil {
			t.Errorf("a few calls on a second connection: %v", err)
		}
		if _, err := healthv1.NewHealthClient(g.connect("", nil)).Check(testContext(t), &healthv1.HealthCheckRequest{}); err != nil {
			t.Errorf("health check: %v", err)
		}
		if err := dialRaw(t, g.addr).open(2*testutil.Scale(clientport.FewAnonymousCalls, clientport.MaxAnonymousCalls), shipping); err != nil {
			t.Errorf("authenticated client: %v", err)
		}
		if err := second.open(1, unknownToken); err == nil {
			t.Error("the second connection stayed open beyond FewAnonymousCalls")
		}
		if err := first.open(1, ""); err == nil {
			t.Error("the first connection stayed open beyond MaxAnonymousCalls")
		}
		testutil.Until(t, "the calls of closed connections no longer count", func() bool { return dialRaw(t, g.addr).open(2*clientport.FewAnonymousCalls, "") == nil })
	})
}
