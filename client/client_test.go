package client_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

func TestClientImplementsService(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		node := serve(t, nil)
		c := dial(t, node.addr)
		other := dial(t, node.addr)
		ctx := withTimeout(t, testutil.Timeout)

		info := mustAcquire(t, c, "a")
		if info.Owner != "me" || info.Timeout != timeout || info.Token == 0 || info.ExpiresAt.Location() != time.UTC {
			t.Errorf("acquired %+v", info)
		}
		if info, err := other.Acquire(ctx, "a", "you", timeout); err != nil || info.Status != sema.OwnedBySomeoneElse || info.Owner != "me" {
			t.Errorf("acquire by another client: %+v, %v", info, err)
		}
		if renewed, err := c.Touch(ctx, "a"); err != nil || renewed.Token != info.Token || renewed.UpdatedAt.Before(info.UpdatedAt) {
			t.Errorf("Touch = %+v, %v", renewed, err)
		}
		for what, get := range map[string]func(context.Context, string) (sema.Info, error){"get": c.Get, "stale get": c.GetStale} {
			if got, err := get(ctx, "a"); err != nil || got.Status != sema.Acquired || got.Token != info.Token {
				t.Errorf("%s: %+v, %v", what, got, err)
			}
			if _, err := get(ctx, "nothing"); !errors.Is(err, sema.ErrNotFound) {
				t.Errorf("%s of a free semaphore: got %v, want ErrNotFound", what, err)
			}
		}
		if got, err := c.Fork().Get(ctx, "a"); err != nil || got.Status != sema.OwnedBySomeoneElse {
			t.Errorf("get by a fork: %+v, %v", got, err)
		}
		if err := c.Release(ctx, "a"); err != nil {
			t.Errorf("release: %v", err)
		}
		if err := c.Release(ctx, "a"); err != nil {
			t.Errorf("release of a free semaphore: %v", err)
		}
	})
}

func TestOperationsByToken(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		node := serve(t, nil)
		holder := dial(t, node.addr)
		admin := dial(t, node.addr)
		ctx := withTimeout(t, testutil.Timeout)
		token := mustAcquire(t, holder, "a").Token

		if info, err := admin.TouchToken(ctx, "a", token); err != nil || info.Token != token {
			t.Errorf("touch: %+v, %v", info, err)
		}
		if _, err := admin.TouchToken(ctx, "a", token+1); !errors.Is(err, sema.ErrNotHeld) {
			t.Errorf("touch of another token: %v", err)
		}
		if _, err := admin.ReleaseToken(ctx, "a", token+1); !errors.Is(err, sema.ErrNotHeld) {
			t.Errorf("release of another token: %v", err)
		}
		for _, want := range []bool{true, false} {
			if released, err := admin.ReleaseToken(ctx, "a", token); err != nil || released != want {
				t.Errorf("release: %v, %v, want %v", released, err, want)
			}
		}
		if _, err := admin.ForceRelease(ctx, "a", token); !errors.Is(err, sema.ErrNotFound) {
			t.Errorf("forced release of a free semaphore: %v", err)
		}
		token = mustAcquire(t, holder, "a").Token
		if _, err := admin.ForceRelease(ctx, "a", token-1); !errors.Is(err, sema.ErrNotHeld) {
			t.Errorf("forced release of another token: %v", err)
		}
		if info, err := admin.ForceRelease(ctx, "a", token); err != nil || info.Owner != "me" || info.Status != sema.ForcedReleased {
			t.Errorf("forced release: %+v, %v", info, err)
		}
		before := len(node.Requests())
		_, touch := admin.TouchToken(ctx, "a", 0)
		_, release := admin.ReleaseToken(ctx, "", 0)
		_, force := admin.ForceRelease(ctx, "\n", 0)
		_, list := admin.List(ctx, sema.ListRequest{Limit: -1})
		for _, err := range []error{touch, release, force, list} {
			if !errors.Is(err, sema.ErrInvalid) {
				t.Errorf("got %v, want ErrInvalid", err)
			}
		}
		if len(node.Requests()) != before {
			t.Error("an invalid request was sent")
		}
	})
}

func TestListMarksOwnLocks(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		node := serve(t, nil)
		c := dial(t, node.addr)
		other := dial(t, node.addr)
		for i := range 5 {
			mustAcquire(t, []*client.Client{c, other}[i%2], fmt.Sprint("job/", i))
		}
		mustAcquire(t, other, "else")
		var got []string
		req := sema.ListRequest{Prefix: "job/", Limit: 2}
		for {
			page, err := c.List(withTimeout(t, testutil.Timeout), req)
			if err != nil {
				t.Fatal(err)
			}
			for _, info := range page.Infos {
				got = append(got, fmt.Sprint(info.Name, " ", uint8(info.Status)))
			}
			if page.Next == "" {
				break
			}
			req.After = page.Next
		}
		if want := []string{"job/0 1", "job/1 3", "job/2 1", "job/3 3", "job/4 1"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestStatusNeedsNoLeader(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		node := serve(t, nil)
		node.Intercept(func(_ context.Context, req any, apply func() error) error {
			if _, ok := req.(wire.StatusRequest); ok {
				return apply()
			}
			return &sema.NotLeaderError{}
		})
		st, err := dial(t, refusingAddr(t), node.addr).Status(withTimeout(t, testutil.Timeout))
		if err != nil || len(st.Nodes) != 1 {
			t.Errorf("got %+v, %v", st, err)
		}
	})
}

func TestTLS(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		addr, roots, _ := serveTLS(t, "127.0.0.1:0")
		secure := dialWith(t, client.Config{Endpoints: []string{addr}, TLS: &tls.Config{RootCAs: roots}})
		mustAcquire(t, secure, "a")
		if _, err := dial(t, addr).Get(withTimeout(t, 300*time.Millisecond), "a"); !errors.Is(err, sema.ErrNoLeader) {
			t.Errorf("without TLS: %v", err)
		}
	})
}

// Certificate verification accepts every spelling of the endpoint's name or address.
func TestTLSNames(t *testing.T) {
	testutil.Slow(t)
	runVirtual(t, func(t *testing.T) {
		addr, roots, _ := serveTLS(t, "127.0.0.1:0")
		for _, endpoint := range []string{"example.com:7362", "Example.COM:7362", "example.com.:7362", "[::1]:7362", "[0:0::1]:7362", "[::1%eth0]:7362", "127.0.0.1:7362"} {
			dialed := make(chan string, 100)
			c := dialWith(t, client.Config{Endpoints: []string{endpoint}, TLS: &tls.Config{RootCAs: roots},
				LookupHost: func(context.Context, string) ([]string, error) { return nil, errors.New("no name service") },
				DialOptions: []grpc.DialOption{grpc.WithContextDialer(func(ctx context.Context, to string) (net.Conn, error) {
					dialed <- to
					return dialNode(ctx, addr)
				})}})
			mustAcquire(t, c, endpoint)
			if got := <-dialed; got != endpoint {
				t.Errorf("%s: dialed %s", endpoint, got)
			}
		}
	})
}

func TestConfigValidateReportsAllErrors(t *testing.T) {
	for _, tc := range []struct {
		what string
		cfg  client.Config
		want []string
	}{
		{"no endpoints", client.Config{}, []string{"Endpoints"}},
		{"valid endpoints", client.Config{Endpoints: []string{"n1:7400", "10.0.0.1:1", "[::1]:65535", "[fe80::1%eth0]:7362"}}, nil},
		{"invalid endpoints", client.Config{Endpoints: []string{"n1/v1", "7400", "n1:0", "n1:65536", "n1:ssh", "", "::1:1"}},
			[]string{"Endpoints[0]", "Endpoints[1]", "Endpoints[2]", "Endpoints[3]", "Endpoints[4]", "Endpoints[5]", "Endpoints[6]"}},
		{"duplicate endpoint", client.Config{Endpoints: []string{"n1:7400", "n2:7400", "n1:7400"}}, []string{"Endpoints[2]"}},
		{"negative durations", client.Config{Endpoints: []string{"n1:7400"}, TryTimeout: -1, BackoffBase: -1, BackoffMax: -2},
			[]string{"TryTimeout", "BackoffBase", "BackoffMax"}},
		{"a maximum below the base", client.Config{Endpoints: []string{"n1:7400"}, BackoffBase: 2 * time.Second, BackoffMax: time.Second},
			[]string{"BackoffMax"}},
		{"a base above the default maximum", client.Config{Endpoints: []string{"n1:7400"}, BackoffBase: 2 * time.Second}, nil},
	} {
		err := tc.cfg.Validate()
		if len(tc.want) > 0 && !errors.Is(err, sema.ErrInvalid) {
			t.Errorf("%s: %v is not ErrInvalid", tc.what, err)
		}
		var got []string
		if err != nil {
			for line := range strings.Lines(err.Error()) {
				got = append(got, strings.Fields(line)[1])
			}
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: errors for fields %q, want %q", tc.what, got, tc.want)
		}
		if c, newErr := client.New(tc.cfg); (newErr != nil) != (err != nil) {
			t.Errorf("%s: New returned %v", tc.what, newErr)
		} else if c != nil {
			_ = c.Close()
		}
	}
}

func TestClose(t *testing.T) {
	t.Run("is idempotent and fails later calls", virtual(func(t *testing.T) {
		c := dial(t, serve(t, nil).addr)
		mustAcquire(t, c, "a")
		for range 3 {
			if err := c.Close(); err != nil {
				t.Error(err)
			}
		}
		if _, err := c.Get(t.Context(), "a"); err != sema.ErrClosed {
			t.Errorf("get: %v", err)
		}
		if _, err := c.Acquire(t.Context(), "a", "me", timeout); err != sema.ErrClosed {
			t.Errorf("acquire: %v", err)
		}
	}))
	t.Run("fails pending calls", virtual(func(t *testing.T) {
		node := serve(t, nil)
		received := node.hang()
		c := dial(t, node.addr)
		acquired := make(chan error, 1)
		got := make(chan error, 1)
		go func() {
			_, err := c.Acquire(t.Context(), "a", "me", timeout)
			acquired <- err
		}()
		go func() {
			_, err := c.Get(t.Context(), "a")
			got <- err
		}()
		<-received
		<-received
		_ = c.Close()
		if err := <-acquired; !errors.Is(err, sema.ErrOutcomeUnknown) || !errors.Is(err, sema.ErrClosed) {
			t.Errorf("acquire: %v, want ErrOutcomeUnknown because of ErrClosed", err)
		}
		if err := <-got; err != sema.ErrClosed {
			t.Errorf("get: %v, want ErrClosed", err)
		}
	}))
	t.Run("interrupts a backoff", virtual(func(t *testing.T) {
		node := serve(t, nil)
		received := make(chan struct{}, 100)
		node.Intercept(func(context.Context, any, func() error) error {
			received <- struct{}{}
			return sema.ErrOverloaded
		})
		c := dialWith(t, client.Config{Endpoints: []string{node.addr}, BackoffBase: time.Hour})
		got := make(chan error, 1)
		go func() {
			_, err := c.Get(t.Context(), "a")
			got <- err
		}()
		<-received
		_ = c.Close()
		if err := <-got; err != sema.ErrClosed {
			t.Errorf("get: %v, want ErrClosed", err)
		}
	}))
}

// An idle client sends keepalive pings, but not so often that the node closes the connection.
func TestPingsAreNotTooFrequent(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		node := serve(t, nil)
		var connections atomic.Int32
		c := dialWith(t, client.Config{Endpoints: []string{node.addr}, DialOptions: []grpc.DialOption{
			grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
				connections.Add(1)
				return dialNode(ctx, addr)
			})}})
		for range 5 {
			mustAcquire(t, c, "a")
			if err := c.Release(t.Context(), "a"); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Minute)
		}
		if n := connections.Load(); n != 1 {
			t.Errorf("connected %d times, want 1", n)
		}
	})
}

func TestInterceptorSeesLocksOfList(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		seen := 0
		count := func(ctx context.Context, method string, m, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			err := invoke(ctx, method, m, reply, cc, opts...)
			if page, ok := reply.(*semav1.ListResponse); ok {
				seen = len(page.GetInfos())
			}
			return err
		}
		c := dialWith(t, client.Config{Endpoints: []string{serve(t, nil).addr}, DialOptions: []grpc.DialOption{grpc.WithUnaryInterceptor(count)}})
		mustAcquire(t, c, "a")
		page, err := c.List(t.Context(), sema.ListRequest{})
		if err != nil || len(page.Infos) != 1 || seen != 1 {
			t.Errorf("got %d locks and %v, and the interceptor saw %d; want 1 lock for both", len(page.Infos), err, seen)
		}
	})
}

func TestEndpointsFromEnv(t *testing.T) {
	for value, want := range map[string]string{"": "[127.0.0.1:7362]", " ": "[127.0.0.1:7362]", "a:1": "[a:1]", " a:1, b:2,": "[a:1 b:2]"} {
		t.Setenv("SEMANODE_ENDPOINTS", value)
		if got := fmt.Sprint(client.EndpointsFromEnv()); got != want {
			t.Errorf("%q: got %s, want %s", value, got, want)
		}
	}
}
