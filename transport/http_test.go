package transport_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/server/dispatch"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/pkitest"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

// gatewayService serves some methods through the Gateway. The path is the full gRPC method name, the
// body is the request in JSON, and the Status header has the gRPC code.
func gatewayService(g *transport.Gateway) http.Handler {
	c := semav1.NewSemaClient(g)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return // the client has disconnected
		}
		read := func(m proto.Message) { err = protojson.Unmarshal(body, m) }
		var response proto.Message
		switch ctx := r.Context(); r.URL.Path {
		case semav1.Sema_Acquire_FullMethodName:
			m := new(semav1.AcquireRequest)
			read(m)
			response, err = c.Acquire(ctx, m)
		case semav1.Sema_ForceRelease_FullMethodName:
			m := new(semav1.ForceReleaseRequest)
			read(m)
			response, err = c.ForceRelease(ctx, m)
		case semav1.Sema_List_FullMethodName:
			m := new(semav1.ListRequest)
			read(m)
			response, err = c.List(ctx, m)
		case semav1.Sema_Status_FullMethodName:
			response, err = c.Status(ctx, new(semav1.StatusRequest))
		case semav1.Sema_Wait_FullMethodName:
			m := new(semav1.WaitRequest)
			read(m)
			response, err = wire.ReceiveWait(c, ctx, m, func(*semav1.WaitResponse) error { return nil })
		}
		w.Header().Set("Status", strconv.Itoa(int(status.Code(err))))
		if err == nil {
			_, _ = io.WriteString(w, protojson.Format(response))
		}
	})
}

// httpClient is a client of gatewayService.
type httpClient struct {
	t    testing.TB
	base string
	http *http.Client
	// Optional request headers.
	token       access.Token
	traceparent string
}

// newHTTPClient returns a client that reuses its connections. If config is nil, it does not use TLS.
func newHTTPClient(t testing.TB, addr string, config *tls.Config) *httpClient {
	dial := dialer(t)
	c := &httpClient{t: t, base: "http://" + addr, http: &http.Client{Transport: &http.Transport{TLSClientConfig: config,
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr) }}}}
	if config != nil {
		c.base = "https://" + addr
	}
	t.Cleanup(c.http.CloseIdleConnections)
	return c
}

func (c *httpClient) call(ctx context.Context, method string, m, response proto.Message) error {
	c.t.Helper()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, c.base+method, strings.NewReader(protojson.Format(m)))
	if err != nil {
		c.t.Fatal(err)
	}
	if c.token != "" {
		r.Header.Set("Authorization", "Bearer "+string(c.token))
	}
	if c.traceparent != "" {
		r.Header.Set("Traceparent", c.traceparent)
	}
	resp, err := c.http.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	code, err := strconv.Atoi(resp.Header.Get("Status"))
	if err != nil {
		return fmt.Errorf("%s: %s", resp.Status, body)
	}
	if code != 0 {
		return status.Error(codes.Code(code), "over HTTP")
	}
	return protojson.Unmarshal(body, response)
}

func (c *httpClient) acquire(name string) error {
	c.t.Helper()
	return c.call(testContext(c.t), semav1.Sema_Acquire_FullMethodName, &semav1.AcquireRequest{Name: name, Owner: "me", Timeout: durationpb.New(time.Minute)}, new(semav1.AcquireResponse))
}

// One address serves gRPC and HTTP with the same permissions, with or without TLS. HTTP calls are
// counted under their gRPC methods and continue their callers' traces.
func TestOnePortServesHTTPAndGRPC(t *testing.T) {
	t.Parallel()
	for _, withTLS := range []bool{false, true} {
		calls := dispatch.NewCalls()
		spans := tracetest.NewInMemoryExporter()
		provider := sdktrace.NewTracerProvider(sdktrace.WithSyncer(spans))
		g := serveSecured(t, withTLS, func(c *transport.ServerConfig) {
			c.MaxConns = 10
			c.HTTP = gatewayService
			c.Calls = calls
			c.Tracer = provider.Tracer(wire.TracerName)
		})
		var config *tls.Config
		if withTLS {
			config = &tls.Config{RootCAs: g.ca.Pool()}
		}
		web := newHTTPClient(t, g.addr, config)
		web.token = shipping
		web.traceparent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
		if err := web.acquire("shipping/a"); err != nil {
			t.Fatal(err)
		}
		if got, err := g.client(shipping).Get(testContext(t), &semav1.GetRequest{Name: "shipping/a"}); err != nil || got.GetInfo().GetOwner() != "me" {
			t.Errorf("over gRPC: %v, %v", got, err)
		}
		if err := web.acquire("billing/a"); status.Code(err) != codes.PermissionDenied {
			t.Errorf("without the permission: %v", err)
		}
		counted := map[string]uint64{}
		for _, c := range calls.Read() {
			for code, n := range c.Codes {
				counted[c.Method+" "+code] += n
			}
		}
		if counted["Acquire OK"] != 1 || counted["Acquire DENIED"] != 1 || counted["Get OK"] != 1 {
			t.Errorf("counted %v", counted)
		}
		if all := spans.GetSpans(); len(all) != 2 || all[0].SpanContext.TraceID().String() != "0af7651916cd43dd8448eb211c80319c" || all[0].Name != "sema.v1.Sema/Acquire" {
			t.Errorf("traced %v", all)
		}
	}
}

// Callers have the same identities and permissions over HTTP as over gRPC.
func TestPermissionsApplyOverHTTP(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		g := serveSecured(t, true, func(c *transport.ServerConfig) {
			c.MaxConns = 100
			c.HTTP = gatewayService
		})
		as := func(token access.Token, certs ...tls.Certificate) *httpClient {
			c := newHTTPClient(t, g.addr, &tls.Config{RootCAs: g.ca.Pool(), Certificates: certs})
			c.token = token
			return c
		}
		for name, tc := range map[string]struct {
			client *httpClient
			on     string
			want   codes.Code
		}{
			"a token":                        {as(shipping), "shipping/a", codes.OK},
			"a token without the permission": {as(shipping), "billing/a", codes.PermissionDenied},
			"an unknown token":               {as(unknownToken), "shipping/b", codes.Unauthenticated},
			"nothing":                        {as(""), "shipping/b", codes.Unauthenticated},
			"a certificate":                  {as("", g.certificate("billing", "billing.example.com")), "billing/a", codes.OK},
			"an unknown certificate":         {as("", g.certificate("nobody")), "billing/b", codes.Unauthenticated},
			"a certificate and a token":      {as(shipping, g.certificate("billing", "billing.example.com")), "billing/b", codes.PermissionDenied},
		} {
			if err := tc.client.acquire(tc.on); status.Code(err) != tc.want {
				t.Errorf("%s on %s: %v, want %v", name, tc.on, err, tc.want)
			}
		}

		hold := g.Holder("shipping/a")
		list := new(semav1.ListResponse)
		if err := as(shipping).call(testContext(t), semav1.Sema_List_FullMethodName, new(semav1.ListRequest), list); err != nil {
			t.Error(err)
		}
		all := g.Requests()
		if got, ok := all[len(all)-1].(sema.ListRequest); !ok || !slices.Equal(got.Within, []string{"public", "shipping/"}) {
			t.Errorf("the list is not limited to what the caller may read: %+v", all[len(all)-1])
		}
		force := &semav1.ForceReleaseRequest{Name: hold.Name, Token: hold.Token}
		if err := as(operator).call(testContext(t), semav1.Sema_ForceRelease_FullMethodName, force, new(semav1.ForceReleaseResponse)); err != nil {
			t.Error(err)
		}
		if log := g.log.String(); !strings.Contains(log, "hold ended by force") || !strings.Contains(log, "identity=operator") {
			t.Errorf("the audit log does not name the caller of ForceRelease: %s", log)
		}
		busy := as(limited)
		rejected := false
		for range 7 { // the burst is five
			err := busy.call(testContext(t), semav1.Sema_List_FullMethodName, new(semav1.ListRequest), list)
			rejected = rejected || status.Code(err) == codes.ResourceExhausted
		}
		if !rejected {
			t.Error("no request was rate-limited")
		}
	})
}

// Without TLS, HTTP accepts tokens in the same cases as gRPC.
func TestTokensOverHTTPNeedTLS(t *testing.T) {
	virtual(t, func(t *testing.T) {
		for _, insecure := range []bool{false, true} {
			g := serveSecured(t, false, func(c *transport.ServerConfig) {
				c.MaxConns = 10
				c.HTTP = gatewayService
				c.InsecureTokens = insecure
			})
			lis := listenRemotely(t)
			runServer(t, g.server, lis)
			for addr, want := range map[string]bool{g.addr: true, lis.Addr().String(): insecure} {
				web := newHTTPClient(t, addr, nil)
				web.token = shipping
				if err := web.call(testContext(t), semav1.Sema_Status_FullMethodName, new(semav1.StatusRequest), new(semav1.StatusResponse)); (err == nil) != want {
					t.Errorf("insecure tokens %v, remote %v: %v", insecure, addr != g.addr, err)
				}
			}
		}
	})
}

// Connections that are silent, or stall in their headers or body, do not evict a waiting request, with
// or without access control.
func TestStalledConnectionsDoNotEvictHTTPWaits(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		for _, withAccess := range []bool{true, false} {
			for _, sends := range []string{"", "GET / HTTP/1.1\r\nHost: 127", "POST /sema.v1.Sema/Wait HTTP/1.1\r\nHost: a\r\nContent-Length: 1000\r\n\r\n{"} {
				if !withAccess && strings.Contains(sends, "\r\n\r\n") {
					continue // indistinguishable from a legitimate client
				}
				g := serveSecured(t, false, func(c *transport.ServerConfig) {
					c.MaxConns = 10
					c.HTTP = gatewayService
					if !withAccess {
						c.Access = nil
					}
				})
				waits := waitContexts(&g.Node)
				web := newHTTPClient(t, g.addr, nil)
				web.token = shipping
				if err := web.acquire("shipping/a"); err != nil {
					t.Fatal(err)
				}
				granted := make(chan error, 1)
				go func() {
					m := waitForA(1, false)
					m.Name = "shipping/a"
					granted <- web.call(testContext(t), semav1.Sema_Wait_FullMethodName, m, new(semav1.WaitResponse))
				}()
				<-waits
				for range 30 {
					_, _ = io.WriteString(dialSilently(t, g.addr), sends) // the server may have closed it already
				}
				if err := web.acquire("shipping/b"); err != nil { // uses a new connection, because the first is busy
					t.Errorf("new request, access control %v, others sent %q: %v", withAccess, sends, err)
				}
				g.End("shipping/a")
				if err := <-granted; err != nil {
					t.Errorf("waiter, access control %v, others sent %q: %v", withAccess, sends, err)
				}
			}
		}
	})
}

// A wait over HTTP also reserves the memory of its connection.
func TestWaitsOverHTTPTakeMoreMemory(t *testing.T) {
	virtual(t, func(t *testing.T) {
		node := serveWith(t, transport.ServerConfig{NodeID: "n1", MaxConns: 10, HTTP: gatewayService, Waits: dispatch.NewWaits("n1", 3*dispatch.ExclusiveWaitBytes)})
		waits := waitContexts(&node.Node)
		web := newHTTPClient(t, node.addr, nil)
		if err := web.acquire("a"); err != nil {
			t.Fatal(err)
		}
		granted := make(chan error, 1)
		go func() {
			granted <- web.call(testContext(t), semav1.Sema_Wait_FullMethodName, waitForA(1, false), new(semav1.WaitResponse))
		}()
		<-waits
		if now, most := node.server.Waits(); now != 1 || most != 3 {
			t.Errorf("got %d waiting calls with a limit of %d", now, most)
		}
		node.End("a")
		if err := <-granted; err != nil {
			t.Error(err)
		}
	})
}

// gRPC and HTTP connections count toward the same limit.
func TestConnectionsOfBothProtocolsCountTogether(t *testing.T) {
	virtual(t, func(t *testing.T) {
		log := new(testutil.Buffer)
		node := serveWith(t, transport.ServerConfig{NodeID: "n1", MaxConns: 2, HTTP: gatewayService, Logger: hclog.New(&hclog.LoggerOptions{Output: log})})
		if _, err := node.client.Acquire(testContext(t), acquireA()); err != nil {
			t.Fatal(err)
		}
		first := newHTTPClient(t, node.addr, nil)
		second := newHTTPClient(t, node.addr, nil)
		if err := first.acquire("b"); err != nil {
			t.Fatal(err)
		}
		if err := second.acquire("c"); err == nil {
			t.Error("the third connection was accepted")
		}
		testutil.Until(t, "the reason is logged", func() bool { return strings.Contains(log.String(), "connection limit reached") })
		if state := node.conn.GetState(); state != connectivity.Ready {
			t.Errorf("the first connection is %v", state)
		}
		first.http.CloseIdleConnections()
		testutil.Until(t, "a connection is accepted after another was closed", func() bool { return second.acquire("c") == nil })
	})
}

// Stop lets a pending request finish and ends a waiting one. Idle and silent connections do not delay
// it.
func TestStopDrainsHTTPRequests(t *testing.T) {
	virtual(t, func(t *testing.T) {
		ca := pkitest.New(t)
		config := &tls.Config{Certificates: []tls.Certificate{ca.Cert(nil)}}
		slow := make(chan struct{})
		proceed := make(chan struct{})
		backend := new(fakenode.Node)
		waits := make(chan struct{}, 1)
		backend.Intercept(func(_ context.Context, req any, apply func() error) error {
			switch req := req.(type) {
			case fakenode.Wait:
				waits <- struct{}{}
			case wire.AcquireRequest:
				if req.Name == "slow" {
					close(slow)
					<-proceed
				}
			}
			return apply()
		})
		server := transport.NewServer(transport.ServerConfig{NodeID: "n1", Backend: backend, TLS: config, MaxConns: 10, HTTP: gatewayService})
		lis := listen(t)
		runServer(t, server, lis)
		web := newHTTPClient(t, lis.Addr().String(), &tls.Config{RootCAs: ca.Pool()})
		if err := web.acquire("a"); err != nil {
			t.Fatal(err)
		}
		silent, err := dialTLS(t, lis.Addr().String(), &tls.Config{RootCAs: ca.Pool()})
		if err != nil {
			t.Fatal(err)
		}
		defer silent.Close()
		waited := make(chan error, 1)
		finished := make(chan error, 1)
		go func() {
			waited <- web.call(testContext(t), semav1.Sema_Wait_FullMethodName, waitForA(1, false), new(semav1.WaitResponse))
		}()
		<-waits
		go func() { finished <- web.acquire("slow") }()
		<-slow
		ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
		defer cancel()
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			server.Stop(ctx)
		}()
		if err := <-waited; err == nil {
			t.Error("the wait for a held lock succeeded")
		}
		close(proceed)
		if err := <-finished; err != nil {
			t.Errorf("pending request: %v", err)
		}
		<-stopped
		if ctx.Err() != nil {
			t.Error("Stop took its whole grace period")
		}
	})
}

// A gRPC client that uses HTTP/1.1 receives an explanation.
func TestGRPCOverHTTP1IsExplained(t *testing.T) {
	virtual(t, func(t *testing.T) {
		node := serveWith(t, transport.ServerConfig{NodeID: "n1", MaxConns: 10, HTTP: gatewayService})
		client := newHTTPClient(t, node.addr, nil).http
		resp, err := client.Post("http://"+node.addr+semav1.Sema_Get_FullMethodName, "application/grpc+proto", new(bytes.Buffer))
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.Header.Get("Grpc-Status") != strconv.Itoa(int(codes.Unimplemented)) || !strings.Contains(resp.Header.Get("Grpc-Message"), "ALPN") {
			t.Errorf("%v", resp.Header)
		}
	})
}

// A connection that is closed without sending anything, such as a TCP health probe, is not logged.
func TestProbesAreNotLogged(t *testing.T) {
	virtual(t, func(t *testing.T) {
		log := new(testutil.Buffer)
		node := serveWith(t, transport.ServerConfig{NodeID: "n1", MaxConns: 10, HTTP: gatewayService, Logger: hclog.New(&hclog.LoggerOptions{Output: log})})
		for range 3 {
			_ = dialSilently(t, node.addr).Close()
		}
		if err := newHTTPClient(t, node.addr, nil).acquire("a"); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if log.String() != "" {
			t.Error(log.String())
		}
	})
}

// pipeListener accepts the connections that the test sends to it.
type pipeListener chan net.Conn

func (p pipeListener) Accept() (net.Conn, error) {
	conn, ok := <-p
	if !ok {
		return nil, net.ErrClosed
	}
	return conn, nil
}
func (p pipeListener) Close() error   { close(p); return nil }
func (p pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

// The server closes a connection that is silent, slow, idle or sends oversized headers.
func TestHTTPConnectionTimeouts(t *testing.T) {
	t.Parallel()
	const request = "GET / HTTP/1.1\r\nHost: a\r\n"
	for _, tc := range []struct {
		name, sends string
		pause       time.Duration // before each byte
		response    string        // the prefix of the response
		after       time.Duration // when the connection is closed
	}{
		{"silent", "", 0, "", 10 * time.Second},
		{"slow from the first byte on", request, 4 * time.Second, "", 10 * time.Second},
		{"slow with the headers", request, time.Second, "HTTP/1.1 400 ", 13 * time.Second}, // the header timeout starts after the three bytes that identify the protocol
		{"oversized headers", request + "X: " + strings.Repeat("x", 64<<10), 0, "HTTP/1.1 431 ", 500 * time.Millisecond},
		{"idle", request + "\r\n", 0, "HTTP/1.1 204 ", 2 * time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			server := transport.NewServer(transport.ServerConfig{NodeID: "n1", Backend: new(fakenode.Node), MaxConns: 10, HTTP: func(*transport.Gateway) http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
			}})
			lis := make(pipeListener)
			var wg sync.WaitGroup
			wg.Go(func() { _ = server.Serve(lis) })
			client, conn := net.Pipe()
			lis <- conn
			start := time.Now()
			wg.Go(func() {
				for sends := tc.sends; sends != ""; {
					n := len(sends)
					if tc.pause > 0 {
						time.Sleep(tc.pause)
						n = 1
					}
					if _, err := io.WriteString(client, sends[:n]); err != nil {
						return // the server closed the connection
					}
					sends = sends[n:]
				}
			})
			_ = client.SetReadDeadline(start.Add(time.Hour))
			response, _ := io.ReadAll(client) // until the server closes the connection
			unexpectedResponse := tc.response == "" && len(response) > 0
			if took := time.Since(start); took != tc.after || !strings.HasPrefix(string(response), tc.response) || unexpectedResponse {
				t.Errorf("%s: closed after %v with response %q", tc.name, took, response)
			}
			_ = client.Close()
			server.Stop(t.Context())
			wg.Wait()
		})
	}
}

// panicEnv is set in the environment of the child process whose handler panics.
const panicEnv = "SEMA_TEST_PANIC"

// A handler that panics may still hold a mutex, so the process exits, as it does with gRPC.
func TestPanicOverHTTPEndsTheProcess(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	if os.Getenv(panicEnv) == "" {
		child := exec.CommandContext(testContext(t), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), panicEnv+"=1")
		if out, err := child.CombinedOutput(); err == nil || !strings.Contains(string(out), "panic: oh") {
			t.Errorf("the process did not crash: %v\n%s", err, out)
		}
		return
	}
	node := serveWith(t, transport.ServerConfig{NodeID: "n1", MaxConns: 10, HTTP: func(*transport.Gateway) http.Handler {
		return http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic("oh") })
	}})
	if err := newHTTPClient(t, node.addr, nil).acquire("a"); err != nil {
		t.Log(err)
	}
}
