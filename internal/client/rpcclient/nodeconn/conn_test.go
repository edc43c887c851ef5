package nodeconn

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/semanode/sema/internal/client/retry"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// reconnect retries a connection within a second, as clients and nodes do.
var reconnect = grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, MaxDelay: time.Second}, MinConnectTimeout: 2 * time.Second}

// slowNode responds to a health check of "slow" when the test allows it, and to all others immediately.
type slowNode struct {
	healthv1.UnimplementedHealthServer
	proceed chan struct{}
	probes  atomic.Int64 // number of other checks
}

func (n *slowNode) Check(ctx context.Context, m *healthv1.HealthCheckRequest) (*healthv1.HealthCheckResponse, error) {
	if m.Service != "slow" {
		n.probes.Add(1)
		return new(healthv1.HealthCheckResponse), nil
	}
	select {
	case <-n.proceed:
		return new(healthv1.HealthCheckResponse), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// cutConn is a connection that can silently drop all writes.
type cutConn struct {
	net.Conn
	cut *atomic.Bool
}

func (w cutConn) Write(b []byte) (int, error) {
	if w.cut.Load() {
		return len(b), nil
	}
	return w.Conn.Write(b)
}

// A call to a live node may take arbitrarily long. A call to a partitioned node fails quickly.
func TestUnresponsiveNodeIsDisconnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &slowNode{proceed: make(chan struct{})}
		lis := bufconn.Listen(1 << 16)
		server := grpc.NewServer()
		healthv1.RegisterHealthServer(server, node)
		served := make(chan error, 1)
		go func() { served <- server.Serve(lis) }()
		var cut atomic.Bool
		conn, err := New("passthrough:///node", insecure.NewCredentials(), nil, grpc.WithConnectParams(reconnect),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
				if cut.Load() {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				raw, err := lis.DialContext(ctx)
				return cutConn{raw, &cut}, err
			}))
		if err != nil {
			t.Fatal(err)
		}
		defer func() {
			if err := conn.Close(); err != nil {
				t.Error(err)
			}
			server.Stop()
			<-served
		}()
		call := func(service string) error {
			_, err := healthv1.NewHealthClient(conn).Check(t.Context(), &healthv1.HealthCheckRequest{Service: service})
			return err
		}

		time.AfterFunc(time.Minute, func() { node.proceed <- struct{}{} })
		if err := call("slow"); err != nil {
			t.Errorf("slow call to a live node: %v", err)
		}
		if n := node.probes.Load(); n < 30 || n > 61 {
			t.Errorf("got %d probes in a minute, want 30 to 61", n)
		}
		time.Sleep(10 * time.Minute)
		if n := node.probes.Load(); n > 61 {
			t.Errorf("the node was probed without pending calls")
		}

		cut.Store(true)
		began := time.Now()
		if err := call("slow"); status.Code(err) != codes.Unavailable || time.Since(began) > time.Second {
			t.Errorf("partitioned node: got %v after %v, want Unavailable within 1s", err, time.Since(began))
		}
		if !conn.Silent() || conn.Ready() {
			t.Error("the connection is not marked as silent")
		}
		time.Sleep(time.Minute)
		cut.Store(false)
		time.Sleep(5 * time.Second)
		if conn.Silent() || !conn.Ready() {
			t.Error("the connection did not recover after the partition")
		}
		if err := call(""); err != nil {
			t.Errorf("call after the partition: %v", err)
		}
	})
}

// delayedConn delays every write.
type delayedConn struct {
	net.Conn
	delay time.Duration
}

func (w delayedConn) Write(b []byte) (int, error) {
	<-time.After(w.delay)
	return w.Conn.Write(b)
}

// The probe timeout depends on the node's distance. A nearby node whose handshake was slow, as during
// startup, gets the minimum timeout even if it is never silent.
func TestProbeTimeoutGrowsWithDistance(t *testing.T) {
	if probeTimeout := probeTimeoutAfterSlowHandshake(t, 150*time.Millisecond); probeTimeout < time.Second {
		t.Errorf("probe timeout of a distant node = %v, want at least 1s", probeTimeout)
	}
	if probeTimeout := probeTimeoutAfterSlowHandshake(t, 0); probeTimeout != retry.MinProbeTimeout {
		t.Errorf("probe timeout of a nearby node = %v, want %v", probeTimeout, retry.MinProbeTimeout)
	}
}

func probeTimeoutAfterSlowHandshake(t *testing.T, delay time.Duration) (probeTimeout time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		lis := bufconn.Listen(1 << 16)
		server := grpc.NewServer()
		healthv1.RegisterHealthServer(server, new(slowNode))
		served := make(chan error, 1)
		go func() { served <- server.Serve(lis) }()
		maxWait := func(context.Context) time.Duration { return time.Minute }
		conn, err := New("passthrough:///node", insecure.NewCredentials(), maxWait, grpc.WithContextDialer(Timed(func(ctx context.Context, _ string) (net.Conn, error) {
			<-time.After(300 * time.Millisecond)
			raw, err := lis.DialContext(ctx)
			return delayedConn{raw, delay}, err
		})))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := healthv1.NewHealthClient(conn).Check(t.Context(), new(healthv1.HealthCheckRequest)); err != nil {
			t.Error(err)
		}
		conn.wg.Wait() // until the connection is no longer checked
		probeTimeout = conn.latency.probeTimeout()
		_ = conn.Close()
		server.Stop()
		<-served
	})
	return probeTimeout
}
