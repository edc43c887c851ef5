package testcluster

import (
	"context"
	"errors"
	"net"

	"google.golang.org/grpc"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/host/gate"
	"github.com/semanode/sema/internal/host/memnet"
)

// Client is a real client on its own simulated machine, which can be partitioned and paused like a
// node's.
type Client struct {
	*client.Client
	// Name is the name of its machine (c1, c2 and so on), for use with methods such as Partition.
	Name string

	gate  gate.Gate
	net   *memnet.Host
	calls *callFaults
}

// errNoDNS is the result of every DNS lookup. The simulated network dials machine names directly.
var errNoDNS = errors.New("testcluster: DNS lookups are not supported")

func (cl *Client) dialOptions() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) { return cl.net.Dial(ctx, addr) }),
		grpc.WithUnaryInterceptor(cl.calls.unary),
		grpc.WithStreamInterceptor(cl.calls.stream),
	}
}
