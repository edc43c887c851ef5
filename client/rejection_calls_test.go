package client_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
)

// A proxy returns temporary errors for as long as its node is down.
func TestRejectionByMostEndpointsIsFinal(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		first, second := serve(t, nil), serve(t, nil)
		for _, n := range []*testNode{first, second} {
			n.Intercept(func(context.Context, any, func() error) error { return sema.ErrUnauthenticated })
		}
		listener, proxyAddr, err := listen("127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		proxy := grpc.NewServer(grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error {
			return status.Error(codes.Unavailable, "no healthy upstream")
		}))
		go func() { _ = proxy.Serve(listener) }()
		defer proxy.Stop()

		c := dialWith(t, client.Config{Endpoints: []string{first.addr, second.addr, proxyAddr}})
		began := time.Now()
		_, err = c.Get(withTimeout(t, 10*time.Minute), "a")
		if took := time.Since(began); !errors.Is(err, sema.ErrUnauthenticated) || took > 5*time.Second {
			t.Errorf("after %v, got %v, want ErrUnauthenticated at once", took, err)
		}
	})
}

// The rejected Get replaces the substitute connection on which the watch runs.
func TestLoopOfRejectedWatchCanCloseTheClient(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		n := serve(t, nil)
		var rejections atomic.Int32
		n.Intercept(func(_ context.Context, _ any, next func() error) error {
			if rejections.Add(-1) >= 0 {
				return sema.ErrUnauthenticated
			}
			return next()
		})
		c := dialWith(t, client.Config{Endpoints: []string{n.addr}})
		rejections.Store(1)
		for _, err := range c.Watch(withTimeout(t, time.Hour), "") {
			if err != nil {
				t.Fatal(err)
			}
			rejections.Store(2)
			if _, err := c.Get(withTimeout(t, time.Minute), "a"); !errors.Is(err, sema.ErrNotFound) {
				t.Fatalf("got %v, want ErrNotFound", err)
			}
			closed := make(chan error, 1)
			go func() { closed <- c.Close() }()
			select {
			case <-closed:
			case <-time.After(time.Minute):
				t.Error("Close waits for the body of the loop")
			}
			break
		}
	})
}
