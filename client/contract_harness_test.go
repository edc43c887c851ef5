package client_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testkit/gate"
	"github.com/semanode/sema/internal/testkit/memnet"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport"
)

// A leaseCase is one generated case of the lease contract: a client with random settings, and three nodes that share their
// state. It runs in virtual time, so its bounds are exact.
type leaseCase struct {
	*testing.T
	rand          *rand.Rand
	ttl, windDown time.Duration
	isolate       bool // the holder uses sema.Isolate instead of Lock
	endpoints     int
	client        *client.Client

	network    *memnet.Network
	state      fakenode.Node
	generation atomic.Int64                       // selects the client's host name for new connections
	onRequest  atomic.Pointer[func(string) error] // runs with the node's name before each renewal or wait
	confirmed  atomic.Pointer[time.Time]          // when the lock was last granted or renewed
}

// forEachLeaseCase runs a test with each seed.
func forEachLeaseCase(t *testing.T, seeds int, test func(*leaseCase)) {
	testutil.Slow(t)
	for seed := range testutil.Scale(seeds, 20*seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(newLeaseCase(t, uint64(seed))) })
		})
	}
}

func newLeaseCase(t *testing.T, seed uint64) *leaseCase {
	c := &leaseCase{T: t, rand: rand.New(rand.NewPCG(seed, 0)), network: memnet.New(memnet.Latency{}, seed), isolate: seed%3 == 0}
	t.Cleanup(func() { _ = c.network.Close() })
	c.ttl = (2*time.Second + c.upTo(time.Minute>>c.rand.IntN(4))).Truncate(time.Millisecond)
	if seed%3 == 1 {
		c.windDown = c.upTo(c.ttl / 2)
	}
	var addrs []string
	for _, name := range []string{"n1", "n2", "n3"} {
		lis, err := c.network.Host(name, new(gate.Gate)).Listen(t.Context(), name+":1")
		if err != nil {
			t.Fatal(err)
		}
		server := transport.NewServer(transport.ServerConfig{NodeID: name, Backend: leaseNode{&c.state, c, name}})
		var serving sync.WaitGroup
		serving.Go(func() { _ = server.Serve(lis) })
		t.Cleanup(func() {
			server.Stop(t.Context())
			serving.Wait()
		})
		addrs = append(addrs, name+":1")
	}
	c.endpoints = []int{3, 3, 3, 1}[seed%4]
	c.client = dialWith(t, client.Config{Endpoints: addrs[:c.endpoints], Unary: c.rand.IntN(4) == 0, DialOptions: []grpc.DialOption{
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			return c.network.Host(fmt.Sprint("client", c.generation.Load()), new(gate.Gate)).Dial(ctx, addr)
		})}})
	t.Logf("TTL %v, wind-down %v, Isolate %t, %d endpoints", c.ttl, c.windDown, c.isolate, c.endpoints)
	return c
}

func (c *leaseCase) upTo(d time.Duration) time.Duration {
	return time.Duration(c.rand.Int64N(int64(d)))
}

// The figures of the contract are repeated here, so that a change of the client's constants fails the tests.

func (c *leaseCase) validFor() time.Duration {
	windDown := c.windDown
	if windDown == 0 {
		windDown = c.ttl / 10
	}
	return c.ttl - windDown - c.ttl/100 - 10*time.Millisecond
}
func (c *leaseCase) budget() time.Duration  { return c.validFor() - c.ttl/3 - time.Millisecond }
func (c *leaseCase) slowest() time.Duration { return min(c.budget(), 10*time.Second-time.Millisecond) }
func (c *leaseCase) switchTime() time.Duration {
	return min(max(c.ttl/15, 100*time.Millisecond), 2*time.Second)
}

// hold acquires the lock "job", and returns its context and a function that ends the block.
func (c *leaseCase) hold() (held context.Context, end func()) {
	if !c.isolate {
		l := lock(c.T, c.client, "job", client.LockOptions{Timeout: c.ttl, WindDown: c.windDown})
		return l.Context(), func() { _ = l.Unlock(c.Context()) }
	}
	started := make(chan context.Context)
	stop := make(chan struct{})
	done := make(chan error)
	go func() {
		_, err := sema.Isolate(c.Context(), c.client, "job", "me", func(ctx context.Context, _ sema.Info) (int, error) {
			started <- ctx
			<-stop
			return 0, nil
		}, sema.IsolateOptions{Timeout: c.ttl})
		done <- err
	}()
	select {
	case held = <-started:
	case err := <-done:
		c.Fatal(err)
	}
	end = sync.OnceFunc(func() { close(stop); <-done })
	c.Cleanup(end)
	return held, end
}

// occupy makes another client hold "job" until release is called.
func (c *leaseCase) occupy() (release func()) {
	info, err := c.state.Acquire(c.Context(), wire.AcquireRequest{Name: "job", Owner: "other", Timeout: time.Hour})
	if err != nil {
		c.Fatal(err)
	}
	return func() { _, _ = c.state.Release(c.Context(), wire.ReleaseRequest{Name: "job", Token: info.Token}) }
}

// keepReading makes other calls on the client, whose failures must not affect its locks.
func (c *leaseCase) keepReading() {
	var reading sync.WaitGroup
	c.Cleanup(reading.Wait)
	pause := c.ttl/10 + c.upTo(c.ttl/3)
	reading.Go(func() {
		for ; c.Context().Err() == nil; time.Sleep(pause) {
			_, _ = c.client.Get(c.Context(), "job")
		}
	})
}

// delayResponses delays everything that the nodes send.
func (c *leaseCase) delayResponses(d time.Duration) (lift func()) {
	return c.network.Impose(&memnet.Rule{Delay: d, Match: func(_, to string) bool { return strings.HasPrefix(to, "client") }})
}

// freeze stops the traffic from and to some hosts.
func (c *leaseCase) freeze(hosts ...string) (lift func()) {
	return c.network.Impose(&memnet.Rule{Block: true, Match: func(from, to string) bool {
		return slices.Contains(hosts, from) || slices.Contains(hosts, to)
	}})
}

// hangConnections stops the traffic on the client's open connections. New ones work.
func (c *leaseCase) hangConnections() { c.freeze(fmt.Sprint("client", c.generation.Add(1)-1)) }

func (c *leaseCase) intercept(f func(node string) error) { c.onRequest.Store(&f) }

func (c *leaseCase) wantHeldFor(held context.Context, d time.Duration) {
	c.Helper()
	began := time.Now()
	select {
	case <-held.Done():
		c.Fatalf("lost the lock after %v: %v", time.Since(began), context.Cause(held))
	case <-time.After(d):
	}
}

// leaseNode is one node of a leaseCase.
type leaseNode struct {
	*fakenode.Node
	c    *leaseCase
	name string
}

func serveLease[T any](n leaseNode, apply func() (T, error)) (result T, err error) {
	if f := n.c.onRequest.Load(); f != nil {
		if err := (*f)(n.name); err != nil {
			return result, err
		}
	}
	if result, err = apply(); err == nil {
		now := time.Now()
		n.c.confirmed.Store(&now)
	}
	return result, err
}

func (n leaseNode) Touch(ctx context.Context, req wire.TouchRequest) (sema.Info, error) {
	return serveLease(n, func() (sema.Info, error) { return n.Node.Touch(ctx, req) })
}

func (n leaseNode) TouchAll(ctx context.Context, req wire.TouchAllRequest) ([]wire.TouchOutcome, error) {
	if !slices.ContainsFunc(req.Holds, func(h wire.HoldID) bool { return h.Name == "job" }) {
		return n.Node.TouchAll(ctx, req)
	}
	return serveLease(n, func() ([]wire.TouchOutcome, error) { return n.Node.TouchAll(ctx, req) })
}

func (n leaseNode) Wait(ctx context.Context, req wire.AcquireRequest, onPosition func(sema.Place)) (sema.Info, error) {
	return serveLease(n, func() (sema.Info, error) { return n.Node.Wait(ctx, req, onPosition) })
}
