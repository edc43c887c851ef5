package client_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/core/apierror"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// allCalls returns one function for each method of a client. Another client may hold the semaphore
// "held".
func allCalls(c *client.Client) map[string]func(ctx context.Context) error {
	idle := func(context.Context, sema.Info) (int, error) { return 0, nil }
	return map[string]func(ctx context.Context) error{
		"acquire":  func(ctx context.Context) error { _, err := c.Acquire(ctx, "acquire", "me", timeout); return err },
		"wait":     func(ctx context.Context) error { _, err := c.AcquireWait(ctx, "held", "me", timeout, nil); return err },
		"lock":     func(ctx context.Context) error { _, err := c.Lock(ctx, "held", client.LockOptions{}); return err },
		"try lock": func(ctx context.Context) error { _, err := c.TryLock(ctx, "try", client.LockOptions{}); return err },
		"isolate": func(ctx context.Context) error {
			_, err := sema.Isolate(ctx, c, "held", "me", idle, sema.IsolateOptions{})
			return err
		},
		"isolate by polling": func(ctx context.Context) error {
			_, err := sema.Isolate(ctx, struct{ sema.Service }{c}, "held", "me", idle, sema.IsolateOptions{})
			return err
		},
		"touch":            func(ctx context.Context) error { _, err := c.TouchToken(ctx, "held", 1); return err },
		"release":          func(ctx context.Context) error { return c.Release(ctx, "release") },
		"release by token": func(ctx context.Context) error { _, err := c.ReleaseToken(ctx, "other", 1); return err },
		"force":            func(ctx context.Context) error { _, err := c.ForceRelease(ctx, "other", 1); return err },
		"get":              func(ctx context.Context) error { _, err := c.Get(ctx, "held"); return err },
		"get stale":        func(ctx context.Context) error { _, err := c.GetStale(ctx, "held"); return err },
		"line": func(ctx context.Context) error {
			_, err := c.Line(ctx, sema.GetRequest{Name: "held", Line: 10})
			return err
		},
		"list":     func(ctx context.Context) error { _, err := c.List(ctx, sema.ListRequest{}); return err },
		"status":   func(ctx context.Context) error { _, err := c.Status(ctx); return err },
		"save":     func(ctx context.Context) error { return c.Save(ctx, sema.SaveRequest{}, io.Discard) },
		"remove":   func(ctx context.Context) error { return c.RemoveNode(ctx, "n1", false) },
		"transfer": func(ctx context.Context) error { _, err := c.TransferLeadership(ctx, "n1"); return err },
	}
}

// readOnly lists the entries of allCalls that change nothing.
var readOnly = map[string]bool{"get": true, "get stale": true, "line": true, "list": true, "status": true, "save": true}

// failure is a scenario in which calls fail.
type failure struct {
	what string
	// ctxErr is the error with which the calls' context ends, or nil if it never ends.
	ctxErr error
	// failsEarly is true if calls may fail with sema.ErrNoLeader before their context is done.
	failsEarly bool
	// inject causes the failure and returns the client to test. Another client already holds the
	// semaphore "held".
	inject func(t *testing.T, node *testNode, p *proxy, c *client.Client) *client.Client
}

// isUndo reports whether req undoes an acquire with an unknown outcome.
func isUndo(req any) bool {
	r, ok := req.(wire.ReleaseRequest)
	return ok && r.Token == 0 && r.Attempt.Seq != 0
}

// errCallerGone is the cause with which some scenarios cancel the context.
var errCallerGone = errors.New("no longer wanted")

// failures returns the general scenarios, and one for each error that a node can return.
func failures() (scenarios, errs []failure) {
	returns := func(err error) func(*testing.T, *testNode, *proxy, *client.Client) *client.Client {
		return func(_ *testing.T, node *testNode, _ *proxy, c *client.Client) *client.Client {
			node.Intercept(func(_ context.Context, req any, apply func() error) error {
				if isUndo(req) {
					return apply()
				}
				return err
			})
			return c
		}
	}
	hangs := func(_ *testing.T, node *testNode, _ *proxy, c *client.Client) *client.Client {
		node.Intercept(func(ctx context.Context, req any, apply func() error) error {
			if isUndo(req) {
				return apply()
			}
			<-ctx.Done()
			return ctx.Err()
		})
		return c
	}
	withConfig := func(change func(t *testing.T, cfg *client.Config)) func(*testing.T, *testNode, *proxy, *client.Client) *client.Client {
		return func(t *testing.T, node *testNode, _ *proxy, _ *client.Client) *client.Client {
			cfg := client.Config{Endpoints: []string{node.addr}, TryTimeout: 100 * time.Millisecond}
			change(t, &cfg)
			return dialWith(t, cfg)
		}
	}
	corrupted := func(by func([]byte) []byte) func(*testing.T, *testNode, *proxy, *client.Client) *client.Client {
		return func(_ *testing.T, _ *testNode, p *proxy, c *client.Client) *client.Client {
			p.corrupt.Store(&by)
			return c
		}
	}
	unchanged := func(_ *testing.T, _ *testNode, _ *proxy, c *client.Client) *client.Client { return c }
	scenarios = []failure{
		{"held", context.DeadlineExceeded, false, unchanged},
		{"held, caller cancels", context.Canceled, false, unchanged},
		{"node hangs", context.DeadlineExceeded, false, hangs},
		{"node hangs, caller cancels", context.Canceled, false, hangs},
		{"connection refused", context.DeadlineExceeded, false, withConfig(func(t *testing.T, cfg *client.Config) { cfg.Endpoints[0] = refusingAddr(t) })},
		{"silent address", context.DeadlineExceeded, false, withConfig(func(t *testing.T, cfg *client.Config) { cfg.Endpoints[0] = silentAddr(t) })},
		{"node without TLS", context.DeadlineExceeded, false, withConfig(func(t *testing.T, cfg *client.Config) { cfg.TLS = new(tls.Config) })},
		{"untrusted certificate", context.DeadlineExceeded, false, withConfig(func(t *testing.T, cfg *client.Config) {
			cfg.Endpoints[0], _, _ = serveTLS(t, "127.0.0.1:0")
			cfg.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		})},
		{"no token", nil, false, withConfig(func(t *testing.T, cfg *client.Config) { cfg.TokenSource = client.TokenFile("no such file") })},
		{"client already closed", nil, false, func(_ *testing.T, _ *testNode, _ *proxy, c *client.Client) *client.Client {
			_ = c.Close()
			return c
		}},
		{"client closed during the call", nil, false, func(t *testing.T, node *testNode, p *proxy, c *client.Client) *client.Client {
			received := node.hang()
			go func() { <-received; _ = c.Close() }()
			return c
		}},
		{"corrupt responses", context.DeadlineExceeded, false, corrupted(func([]byte) []byte { return []byte("\xff\xff\xff") })},
		{"empty responses", context.DeadlineExceeded, true, corrupted(func([]byte) []byte { return nil })},
		{"error from a newer version", nil, false, func(t *testing.T, _ *testNode, p *proxy, _ *client.Client) *client.Client {
			st, err := status.New(codes.FailedPrecondition, "new error").WithDetails(&semav1.ErrorDetail{Code: 999})
			if err != nil {
				t.Fatal(err)
			}
			later := st.Err()
			p.reject.Store(&later)
			return dial(t, p.addr) // a new client, because the proxy does not reject open streams
		}},
		{"lost response", context.DeadlineExceeded, false, returns(fakenode.ErrLost)},
		{"internal error", context.DeadlineExceeded, false, returns(errors.New("disk on fire"))},
	}
	for _, err := range apierror.All() {
		errs = append(errs, failure{err.Error(), context.DeadlineExceeded, false, returns(err)})
	}
	for code := codes.Canceled; code <= codes.Unauthenticated; code++ {
		errs = append(errs, failure{code.String(), context.DeadlineExceeded, false, returns(status.Error(code, "no"))})
	}
	return scenarios, errs
}

// In every failure scenario, every call returns a documented error. If the context is done, the error
// also matches the context's error.
func TestEveryErrorIsDocumented(t *testing.T) {
	testutil.Slow(t)
	scenarios, errs := failures()
	for i, f := range append(scenarios, errs...) {
		modes := []bool{false, true}
		if i >= len(scenarios) { // there are many errors, so they alternate between the modes by default
			modes = testutil.Scale([]bool{i%2 == 0}, modes)
		}
		for _, unary := range modes {
			t.Run(fmt.Sprintf("%s/unary=%v", f.what, unary), virtual(func(t *testing.T) {
				node := serve(t, nil)
				mustAcquire(t, dial(t, node.addr), "held")
				p := startProxy(t, node.addr)
				c := dialWith(t, client.Config{Endpoints: []string{p.addr}, Unary: unary})
				l := lock(t, c, "mine", client.LockOptions{})
				calls := allCalls(f.inject(t, node, p, c))
				calls["unlock"] = l.Unlock
				var all sync.WaitGroup
				for what, call := range calls {
					all.Go(func() { expectDocumentedError(t, f, what, call) })
				}
				all.Wait()
			}))
		}
	}
}

// expectDocumentedError makes one call and checks its error.
func expectDocumentedError(t *testing.T, f failure, what string, call func(context.Context) error) {
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	switch f.ctxErr {
	case context.Canceled:
		time.AfterFunc(200*time.Millisecond, func() { cancel(errCallerGone) })
	case context.DeadlineExceeded:
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, 200*time.Millisecond)
		defer stop()
	}
	err := call(ctx)
	switch {
	case err == nil:
	case !apierror.Documented(err):
		t.Errorf("%s: %v is not a documented error", what, err)
	case errors.Is(err, sema.ErrNoLeader) && f.ctxErr != nil && !f.failsEarly && ctx.Err() != nil && !errors.Is(err, ctx.Err()) && !wire.Refuses(status.Code(err)):
		t.Errorf("%s: %v does not match %v", what, err, ctx.Err())
	case errors.Is(err, sema.ErrNoLeader) && errors.Is(err, context.Canceled) && !errors.Is(err, errCallerGone):
		t.Errorf("%s: %v does not match the cancellation cause", what, err)
	}
}

// Servers close a real TCP connection at various points without responding. gRPC reports each case
// differently, but the caller always gets the same advice.
func TestClosedConnectionErrorHasAdvice(t *testing.T) {
	for name, hangUp := range map[string]func(net.Conn) error{
		"immediately":       func(net.Conn) error { return nil },
		"with a reset":      func(c net.Conn) error { return c.(*net.TCPConn).SetLinger(0) },
		"after a byte":      func(c net.Conn) error { _, err := c.Read(make([]byte, 1)); return err },
		"after the preface": func(c net.Conn) error { _, err := c.Read(make([]byte, 1<<10)); return err },
	} {
		t.Run(name, func(t *testing.T) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			served := make(chan struct{})
			go func() {
				defer close(served)
				for {
					conn, err := l.Accept()
					if err != nil {
						return
					}
					if err := errors.Join(hangUp(conn), conn.Close()); err != nil {
						t.Log(err) // the client closed the connection first
					}
				}
			}()
			defer func() { _ = l.Close(); <-served }()
			ctx, cancel := context.WithCancel(withTimeout(t, testutil.Timeout))
			defer cancel()
			c := dialWith(t, client.Config{
				Endpoints: []string{l.Addr().String()}, TryTimeout: testutil.Timeout,
				Logger: onFailure(func(string) { cancel() }), // one failed try is enough
			})
			_, err = c.Get(ctx, "a")
			if err == nil || !strings.Contains(err.Error(), "the node closed the connection: if it requires TLS, set --tls-ca") {
				t.Fatalf("got %v", err)
			}
			if !strings.Contains(err.Error(), "Config.Credentials") {
				t.Errorf("the error names no field of Config: %v", err)
			}
		})
	}
}
