package client_test

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/pkitest"
)

const (
	noResponse = "no response from any node"
	warnWithin = 3 * time.Second
	firstAddr  = "127.0.0.1:7362"
)

// captureDefaultLog returns the output of the default logger of slog, which writes to that of package log.
func captureDefaultLog(t *testing.T) *testutil.Buffer {
	logged := new(testutil.Buffer)
	before := log.Writer()
	log.SetOutput(logged)
	t.Cleanup(func() { log.SetOutput(before) })
	return logged
}

// lockInBackground starts a wait for name, and returns a channel for its error. The wait ends with the test.
func lockInBackground(t *testing.T, c *client.Client, name string, opts client.LockOptions) <-chan error {
	result := make(chan error, 1)
	go func() {
		_, err := c.Lock(t.Context(), name, opts)
		result <- err
		close(result)
	}()
	t.Cleanup(func() { <-result })
	return result
}

// advance lets virtual time pass, and waits for everything that is due by then.
func advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func wantLines(t *testing.T, logged *testutil.Buffer, count int, parts ...string) {
	t.Helper()
	text := logged.String()
	if strings.Count(text, "\n") != count {
		t.Fatalf("want %d lines in the log, got:\n%s", count, text)
	}
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("the log lacks %q:\n%s", part, text)
		}
	}
}

// socketErrors makes a closed in-memory connection fail as a socket does.
type socketErrors struct{ net.Conn }

func (c socketErrors) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if errors.Is(err, io.ErrClosedPipe) {
		err = &net.OpError{Op: "read", Net: "tcp", Err: net.ErrClosed}
	}
	return n, err
}

func (c socketErrors) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if errors.Is(err, io.ErrClosedPipe) {
		err = &net.OpError{Op: "write", Net: "tcp", Err: errors.New("broken pipe")}
	}
	return n, err
}

// dialWithFaults is like dialNode, but has an unknown host, a host that drops packets and one that never responds.
func dialWithFaults(ctx context.Context, addr string) (net.Conn, error) {
	switch host, _, _ := net.SplitHostPort(addr); host {
	case "unknown.test":
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}}
	case "firewalled.test":
		<-ctx.Done()
		return nil, ctx.Err()
	case "silent.test":
		conn, peer := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, peer) }()
		return socketErrors{conn}, nil
	}
	conn, err := dialNode(ctx, addr)
	if err != nil {
		return nil, err
	}
	return socketErrors{conn}, nil
}

func TestWarningNamesTheCauseWithinThreeSeconds(t *testing.T) {
	cases := []struct {
		name      string
		endpoints []string                                       // the default is firstAddr
		setUp     func(t *testing.T, ca *pkitest.CA) *tls.Config // starts the node, and returns the client's settings
		want      []string
	}{
		{name: "closed port", want: []string{"connection refused", "SEMANODE_ENDPOINTS", "Config.Endpoints"}},
		{name: "unknown host", endpoints: []string{"unknown.test:1"}, want: []string{"no such host", "does not resolve"}},
		{name: "silent port", endpoints: []string{"silent.test:1"}, want: []string{"does not respond"}},
		{name: "dropped packets", endpoints: []string{"firewalled.test:1"}, want: []string{"does not respond", "firewall"}},
		{name: "a cause for each endpoint", endpoints: []string{"silent.test:1", "unknown.test:1", firstAddr},
			want: []string{"silent.test:1 (the address does not", "unknown.test:1 (dial tcp: lookup", firstAddr + " (connect: connection refused"}},
		{name: "no TLS settings", want: []string{"if it requires TLS, set SEMANODE_TLS_CA"},
			setUp: func(t *testing.T, ca *pkitest.CA) *tls.Config {
				serveWithTLS(t, firstAddr, ca.Config(nil))
				return nil
			}},
		{name: "wrong CA", want: []string{"not signed by a CA in SEMANODE_TLS_CA"},
			setUp: func(t *testing.T, ca *pkitest.CA) *tls.Config {
				serveWithTLS(t, firstAddr, ca.Config(nil))
				return &tls.Config{RootCAs: pkitest.New(t).Pool()}
			}},
		{name: "wrong name", want: []string{"not other.test", "SEMANODE_TLS_SERVER_NAME"},
			setUp: func(t *testing.T, ca *pkitest.CA) *tls.Config {
				serveWithTLS(t, firstAddr, ca.Config(nil))
				return &tls.Config{RootCAs: ca.Pool(), ServerName: "other.test"}
			}},
		{name: "no client certificate", want: []string{"requires a client certificate", "set SEMANODE_TLS_CERT and SEMANODE_TLS_KEY"},
			setUp: func(t *testing.T, ca *pkitest.CA) *tls.Config {
				serveWithTLS(t, firstAddr, mutualTLS(ca))
				return &tls.Config{RootCAs: ca.Pool()}
			}},
		{name: "node without TLS", want: []string{"does not use TLS: remove SEMANODE_TLS_CA"},
			setUp: func(t *testing.T, ca *pkitest.CA) *tls.Config {
				serveAt(t, firstAddr, nil)
				return &tls.Config{RootCAs: ca.Pool()}
			}},
	}
	for _, tc := range cases {
		t.Run(tc.name, virtual(func(t *testing.T) {
			logged := captureDefaultLog(t)
			cfg := client.Config{Endpoints: tc.endpoints, DialOptions: []grpc.DialOption{grpc.WithContextDialer(dialWithFaults)}}
			if cfg.Endpoints == nil {
				cfg.Endpoints = []string{firstAddr}
			}
			if tc.setUp != nil {
				cfg.TLS = tc.setUp(t, pkitest.New(t))
			}
			c := dialWith(t, cfg)
			advance(time.Minute) // the time counts from the first call
			wantLines(t, logged, 0)

			result := lockInBackground(t, c, "a", client.LockOptions{})
			advance(warnWithin)
			wantLines(t, logged, 1, append(tc.want, "WARN", noResponse, cfg.Endpoints[0])...)
			advance(warnWithin)
			wantLines(t, logged, 1)
			if len(result) > 0 {
				t.Errorf("Lock gave up: %v", <-result)
			}
		}))
	}
}

func TestWarningNamesTheErrorOfAProxy(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		logged := captureDefaultLog(t)
		proxy := grpc.NewServer(grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error {
			return status.Error(codes.Unavailable, "no healthy upstream")
		}))
		c := dialWith(t, client.Config{Endpoints: []string{serveGRPC(t, proxy)}})
		_, _ = c.Get(withTimeout(t, warnWithin), "a")
		wantLines(t, logged, 1, noResponse, "no healthy upstream")
	})
}

func TestEveryKindOfCallWarnsTheLogger(t *testing.T) {
	for name, call := range map[string]func(context.Context, *client.Client) error{
		"TryLock": func(ctx context.Context, c *client.Client) error {
			_, err := c.TryLock(ctx, "a", client.LockOptions{})
			return err
		},
		"Status": func(ctx context.Context, c *client.Client) error {
			_, err := c.Status(ctx)
			return err
		},
		"Watch": func(ctx context.Context, c *client.Client) (err error) {
			for _, err = range c.Watch(ctx, "") {
			}
			return err
		},
	} {
		t.Run(name, virtual(func(t *testing.T) {
			byDefault := captureDefaultLog(t)
			logged := new(testutil.Buffer)
			c := dialWith(t, client.Config{Endpoints: []string{firstAddr}, Logger: warningsTo(logged)})
			if err := call(withTimeout(t, warnWithin), c); !errors.Is(err, sema.ErrNoLeader) {
				t.Errorf("got %v, want ErrNoLeader", err)
			}
			wantLines(t, logged, 1, noResponse, "connection refused")
			wantLines(t, byDefault, 0)
		}))
	}
}

func TestLockSucceedsWhenTheNodeAppearsAfterTheWarning(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		logged := captureDefaultLog(t)
		result := lockInBackground(t, dial(t, firstAddr), "a", client.LockOptions{})
		advance(warnWithin)
		serveAt(t, firstAddr, nil)
		testutil.Must(t, <-result)
		wantLines(t, logged, 1, noResponse)
	})
}

func TestNoWarningAfterAResponse(t *testing.T) {
	for name, call := range map[string]func(*testing.T, *testNode, *client.Client){
		"grant": func(t *testing.T, _ *testNode, c *client.Client) { mustAcquire(t, c, "a") },
		"error": func(t *testing.T, _ *testNode, c *client.Client) { _, _ = c.Get(t.Context(), "a") },
		"no leader": func(t *testing.T, node *testNode, c *client.Client) {
			node.follow("", "")
			_, _ = c.Get(withTimeout(t, time.Second), "a")
		},
		"queue position": func(t *testing.T, node *testNode, c *client.Client) {
			mustAcquire(t, dial(t, node.addr), "a")
			lockInBackground(t, c, "a", client.LockOptions{})
			advance(time.Second)
		},
		"status": func(t *testing.T, _ *testNode, c *client.Client) { _, _ = c.Status(t.Context()) },
		"probes while the node holds the request": func(t *testing.T, node *testNode, c *client.Client) {
			node.hang()
			_, _ = c.Get(withTimeout(t, warnWithin), "a")
		},
	} {
		t.Run(name, virtual(func(t *testing.T) {
			logged := captureDefaultLog(t)
			node := serve(t, nil)
			c := dial(t, firstAddr, node.addr) // one working endpoint is enough
			call(t, node, c)
			node.kill()
			_, _ = c.Get(withTimeout(t, 2*warnWithin), "a")
			wantLines(t, logged, 0)
		}))
	}
}

func TestNoWarningAfterClose(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		logged := captureDefaultLog(t)
		c := dial(t, firstAddr)
		_, _ = c.Get(withTimeout(t, time.Second), "a")
		began := time.Now()
		testutil.Must(t, c.Close())
		if took := time.Since(began); took > 0 {
			t.Errorf("Close took %v", took)
		}
		advance(time.Minute)
		wantLines(t, logged, 0)
	})
}

func TestInProcessClientDoesNotWarn(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		logged := captureDefaultLog(t)
		node.Intercept(func(ctx context.Context, _ any, _ func() error) error {
			<-ctx.Done()
			return ctx.Err()
		})
		_, _ = c.Get(withTimeout(t, time.Minute), "a")
		wantLines(t, logged, 0)
	})
}
