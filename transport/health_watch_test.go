package transport_test

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema/internal/server/clientport"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/transport"
)

// watchHealth opens a health watch, which stays open until cancel is called.
func watchHealth(t *testing.T, conn *grpc.ClientConn) (cancel context.CancelFunc, err error) {
	t.Helper()
	ctx, cancel := context.WithCancel(testContext(t))
	stream, err := healthv1.NewHealthClient(conn).Watch(ctx, &healthv1.HealthCheckRequest{})
	if err != nil {
		t.Fatal(err)
	}
	_, err = stream.Recv()
	return cancel, err
}

// Health watches are limited per connection and in total. A watch that ends frees its capacity.
func TestHealthWatchesAreBounded(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		g := serveSecured(t, false, func(c *transport.ServerConfig) { c.MaxConns = 1000 })
		full := func(conn *grpc.ClientConn) (n int, cancels []context.CancelFunc) {
			for {
				cancel, err := watchHealth(t, conn)
				if status.Code(err) == codes.ResourceExhausted {
					return n, cancels
				} else if err != nil {
					t.Fatal(err)
				}
				n++
				cancels = append(cancels, cancel)
			}
		}
		conn := g.connect("", nil)
		n, cancels := full(conn)
		if n != clientport.MaxConnWatches {
			t.Errorf("got %d watches on one connection, want %d", n, clientport.MaxConnWatches)
		}
		cancels[0]()
		testutil.Until(t, "an ended watch frees its capacity", func() bool { _, err := watchHealth(t, conn); return err == nil })
		for all := n; ; all += n {
			if n, _ = full(g.connect("", nil)); n < clientport.MaxConnWatches {
				if all+n != clientport.MaxWatches {
					t.Errorf("got %d watches in total, want %d", all+n, clientport.MaxWatches)
				}
				break
			}
		}
		if _, err := healthv1.NewHealthClient(conn).Check(testContext(t), &healthv1.HealthCheckRequest{}); err != nil {
			t.Errorf("health check: %v", err)
		}
	})
}

// Watches of unknown services with long names retain no memory after they end.
func TestWatchesOfUnknownServicesDoNotLeak(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	virtual(t, func(t *testing.T) {
		g := serveSecured(t, false, func(c *transport.ServerConfig) { c.MaxConns = 1000 })
		client := healthv1.NewHealthClient(g.connect("", nil))
		heap := func() int64 {
			runtime.GC()
			runtime.GC() // frees pooled memory
			var m runtime.MemStats
			runtime.ReadMemStats(&m)
			return int64(m.HeapAlloc)
		}
		name := strings.Repeat("x", 50_000)
		watches := testutil.Scale(120, 400)
		before := heap()
		for i := range watches {
			testutil.Until(t, "a watch is accepted", func() bool {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				stream, err := client.Watch(ctx, &healthv1.HealthCheckRequest{Service: fmt.Sprint(i, name)})
				if err != nil {
					t.Fatal(err)
				}
				resp, err := stream.Recv()
				if err == nil && resp.GetStatus() != healthv1.HealthCheckResponse_SERVICE_UNKNOWN {
					t.Fatalf("the service is %v", resp.GetStatus())
				}
				return err == nil
			})
		}
		if kept := heap() - before; kept > int64(watches*len(name)/2) {
			t.Errorf("%d MiB are retained", kept>>20)
		}
	})
}
