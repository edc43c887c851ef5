package cluster_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testutil"
)

// connect returns a network client that is closed when the test ends. The default endpoints are all
// running nodes.
func (h *harness) connect(cfg client.Config) *client.Client {
	h.t.Helper()
	if cfg.Endpoints == nil {
		for _, n := range h.nodes {
			cfg.Endpoints = append(cfg.Endpoints, n.GRPCAddr())
		}
	}
	if h.kind != realHost {
		cfg.DialOptions = []grpc.DialOption{grpc.WithContextDialer(h.network.Dial)}
		cfg.LookupHost = func(context.Context, string) ([]string, error) { return nil, errors.New("no DNS in a simulation") }
	}
	c, err := client.New(cfg)
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { _ = c.Close() })
	return c
}

// client returns a network client of all running nodes.
func (h *harness) client() *client.Client {
	h.t.Helper()
	return h.connect(client.Config{})
}

// clientAs is like client, but authenticates with token unless it is empty.
func (h *harness) clientAs(token access.Token) *client.Client {
	h.t.Helper()
	return h.connect(client.Config{Token: string(token)})
}

// clientAt returns a network client of one node. A unary client does not use the multiplexed stream.
func (h *harness) clientAt(node *cluster.Node, token access.Token, unary bool) *client.Client {
	h.t.Helper()
	return h.connect(client.Config{Endpoints: []string{node.GRPCAddr()}, Token: string(token), Unary: unary})
}

// dialGRPC returns a plain gRPC connection to a node's client port.
func (h *harness) dialGRPC(node *cluster.Node, opts ...grpc.DialOption) *grpc.ClientConn {
	h.t.Helper()
	opts = append(opts, grpc.WithContextDialer(h.network.Dial), grpc.WithTransportCredentials(insecure.NewCredentials()))
	conn, err := grpc.NewClient("passthrough:///"+node.GRPCAddr(), opts...)
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// localClient returns an in-process client of a node that is closed when the test ends.
func localClient(t testing.TB, n *cluster.Node) *client.Client {
	c := n.Client()
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// testContext returns a context whose deadline only stops a request that hangs.
func testContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 2*testutil.Timeout)
	t.Cleanup(cancel)
	return ctx
}

// acquire calls Acquire and fails the test on error. The caller checks the status.
func acquire(t testing.TB, svc sema.Service, name, owner string, ttl time.Duration) sema.Info {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	info, err := svc.Acquire(ctx, name, owner, ttl)
	if err != nil {
		t.Fatalf("acquire %s: %v", name, err)
	}
	return info
}

// writeAccessFile writes a temporary access file and returns its path.
func writeAccessFile(t testing.TB, content string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "access.yaml")
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}
