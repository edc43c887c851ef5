package testcluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/gate"
	"github.com/semanode/sema/internal/testkit/memnet"
	"github.com/semanode/sema/testcluster/internal/callfault"
	"github.com/semanode/sema/testcluster/internal/simlog"
)

// Client is a real client on its own simulated machine, which can be partitioned and paused like a
// node's.
type Client struct {
	*client.Client
	// Name is the name of its machine (c1, c2 and so on), for use with methods such as Partition.
	Name string

	gate  gate.Gate
	net   *memnet.Host
	calls *callfault.Injector
}

// errNoDNS is the result of every DNS lookup. The simulated network dials machine names directly.
var errNoDNS = errors.New("testcluster: DNS lookups are not supported")

// Client returns a new client that runs on its own machine and has all nodes as endpoints. It is
// closed with the cluster.
func (c *Cluster) Client() *Client {
	c.tb.Helper()
	return c.ClientOf(c.IDs()...)
}

// ClientOf returns a new client that has only the given nodes as endpoints. It may also discover the leader.
func (c *Cluster) ClientOf(ids ...string) *Client {
	c.tb.Helper()
	for _, id := range ids {
		c.machine(id)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	cl, err := c.newClient(fmt.Sprintf("c%d", len(c.clients)+1), c.opts.Seed+uint64(len(c.clients)), endpoints(ids))
	if err != nil {
		c.tb.Fatal(err)
	}
	c.clients = append(c.clients, cl)
	return cl
}

// Revoke revokes the lock on a name, as an administrator would, and returns it. If the name has several
// holders, it revokes the oldest. The holder can renew for the grace period, and keeps the lock until it
// releases it or its lease ends. Revoke fails the test if the name has no holder.
func (c *Cluster) Revoke(name string, grace time.Duration) sema.Info {
	c.tb.Helper()
	operator, err := c.operator()
	if err != nil {
		c.tb.Fatal(err)
	}
	info, err := operator.revokeOldest(context.Background(), name, grace)
	if err != nil {
		c.tb.Fatalf("revoking %q: %v", name, err)
	}
	return info
}

func (cl *Client) revokeOldest(ctx context.Context, name string, grace time.Duration) (sema.Info, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	info, err := cl.Get(ctx, name)
	switch {
	case err != nil:
		return sema.Info{}, err
	case info.Token == 0: // only reserved
		return sema.Info{}, sema.ErrNotFound
	}
	return cl.Revoke(ctx, name, info.Token, grace)
}

// newClient creates a client on a new machine with the given name.
func (c *Cluster) newClient(name string, seed uint64, endpoints []string) (cl *Client, err error) {
	cl = &Client{Name: name}
	cl.net = c.net.Host(name, &cl.gate)
	cl.calls = callfault.New(seed, func() { c.net.ResetDialled(func(from, _ string) bool { return from == name }) })
	cl.Client, err = c.connect(cl, endpoints)
	return cl, err
}

// connect returns a new connection to the cluster from a client's machine.
func (c *Cluster) connect(cl *Client, endpoints []string, overrides ...grpc.DialOption) (*client.Client, error) {
	cfg := client.Config{
		Endpoints:  endpoints,
		LookupHost: func(context.Context, string) ([]string, error) { return nil, errNoDNS },
		Logger:     simlog.Gated(c.logger.Named(cl.Name), &cl.gate, nil),
		DialOptions: []grpc.DialOption{
			grpc.WithContextDialer(cl.net.Dial),
			grpc.WithUnaryInterceptor(cl.calls.Unary),
			grpc.WithStreamInterceptor(cl.calls.Stream),
		},
	}
	cfg.DialOptions = append(cfg.DialOptions, overrides...)
	if c.tuneClient != nil {
		c.tuneClient(cl.Name, &cfg)
	}
	return client.New(cfg)
}

func (c *Cluster) closeClient(cl *Client) {
	cl.gate.Open()
	cl.calls.Close()
	if err := cl.Client.Close(); err != nil {
		c.tb.Errorf("closing a client: %v", err)
	}
}

func (c *Cluster) allClients() []*Client {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.clients)
}

// client returns the client on the named machine, and fails the test if there is none.
func (c *Cluster) client(name string) *Client {
	cl := c.clientNamed(name)
	if cl == nil {
		c.tb.Fatalf("unknown client %q", name)
	}
	return cl
}

func (c *Cluster) clientNamed(name string) *Client {
	for _, cl := range c.allClients() {
		if cl.Name == name {
			return cl
		}
	}
	return nil
}
