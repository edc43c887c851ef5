package client_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport"
)

// The costs of a slowNode. A client that waits behind 100 others gets its response after a second.
const readCost, handshakeCost = 10 * time.Millisecond, 40 * time.Millisecond

// slowNode is a node with one slow CPU, which all connections use in turn. Probes wait for it as calls do. Like a
// real node, it begins only a few handshakes in each round through its connections.
type slowNode struct {
	testNode
	net.Listener
	cpu        chan struct{}
	handshakes chan struct{}
	accepted   atomic.Int64
}

func serveSlowly(t *testing.T, peers *rpcclient.Peers) *slowNode {
	n := &slowNode{cpu: make(chan struct{}, 1), handshakes: make(chan struct{}, 8)}
	var err error
	if n.Listener, n.addr, err = listen("127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	server := transport.NewServer(transport.ServerConfig{NodeID: "test", Backend: &n.testNode, Peers: peers})
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(n) })
	t.Cleanup(func() {
		now, cancel := context.WithCancel(context.Background())
		cancel()
		server.Stop(now)
		serving.Wait()
		n.work(0, nil) // until the CPU is idle
	})
	return n
}

// work uses the CPU for d, unless closed is closed first.
func (n *slowNode) work(d time.Duration, closed <-chan struct{}) {
	select {
	case n.cpu <- struct{}{}:
		time.Sleep(d)
		<-n.cpu
	case <-closed:
	}
}

// freeze stops the node until thaw is called.
func (n *slowNode) freeze() (thaw func()) {
	n.cpu <- struct{}{}
	return sync.OnceFunc(func() { <-n.cpu })
}

func (n *slowNode) Accept() (net.Conn, error) {
	conn, err := n.Listener.Accept()
	if err != nil {
		return nil, err
	}
	n.accepted.Add(1)
	return &slowConn{Conn: conn, node: n, closed: make(chan struct{})}, nil
}

type slowConn struct {
	net.Conn
	node      *slowNode
	handshake sync.Once
	closed    chan struct{}
	closing   sync.Once
}

func (c *slowConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.node.work(readCost, c.closed)
	}
	return n, err
}

func (c *slowConn) Write(b []byte) (int, error) {
	c.handshake.Do(func() {
		c.node.handshakes <- struct{}{}
		c.node.work(handshakeCost, c.closed)
		<-c.node.handshakes
	})
	return c.Conn.Write(b)
}

func (c *slowConn) Close() error {
	c.closing.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

// slowCluster starts a leader and two followers, and returns them and their addresses.
func slowCluster(t *testing.T) (nodes []*slowNode, endpoints []string) {
	for i := range 3 {
		n := serveSlowly(t, newPeers(t))
		if i > 0 {
			n.follow(endpoints[0], endpoints[0])
		}
		nodes = append(nodes, n)
		endpoints = append(endpoints, n.addr)
	}
	return nodes, endpoints
}

// keepBusy makes each client acquire and release a lock of its own until stop is called.
func keepBusy(t *testing.T, clients []*client.Client, cycles *atomic.Int64) (stop func()) {
	var stopped atomic.Bool
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for i, c := range clients {
		wg.Go(func() {
			for name := fmt.Sprint("job ", i); !stopped.Load(); {
				info, err := c.Acquire(ctx, name, "me", time.Hour)
				if c.Release(ctx, name) == nil && err == nil && info.Status == sema.Acquired {
					cycles.Add(1)
				}
			}
		})
	}
	return func() {
		stopped.Store(true)
		defer time.AfterFunc(time.Minute, cancel).Stop()
		wg.Wait()
		cancel()
	}
}

// overloadSlowLeader makes many connected clients busy at once, while another holds a lock.
func overloadSlowLeader(t *testing.T, clients int, endpointsPerClient int) error {
	nodes, endpoints := slowCluster(t)
	all := make([]*client.Client, clients+1)
	var holderDials atomic.Int64 // with one endpoint, each further try of a renewal takes a connection
	for i := range all {
		cfg := client.Config{Endpoints: endpoints[:endpointsPerClient]}
		if i == clients {
			cfg.DialOptions = []grpc.DialOption{countDials(&holderDials, endpoints[0])}
		}
		all[i] = dialWith(t, cfg)
		if _, err := all[i].Get(t.Context(), "job"); !errors.Is(err, sema.ErrNotFound) {
			t.Fatal(err)
		}
	}
	lock, err := all[clients].Lock(t.Context(), "held", client.LockOptions{Timeout: 10 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	var cycles atomic.Int64
	defer keepBusy(t, all[:clients], &cycles)()
	const measured = 30 * time.Second
	time.Sleep(30 * time.Second)
	cycles.Store(0)
	holderDials.Store(0)
	accepted := nodes[0].accepted.Load()
	time.Sleep(measured)
	got := cycles.Load()
	capacity := int64(measured / (2 * readCost))
	dials := nodes[0].accepted.Load() - accepted - holderDials.Load()
	t.Logf("%d of %d possible cycles, %d new connections", got, capacity, dials)
	switch {
	case got < capacity*60/100:
		return fmt.Errorf("%d cycles, want at least 60%% of %d", got, capacity)
	case dials > int64(clients)/10:
		return fmt.Errorf("the clients opened %d more connections to the busy leader", dials)
	case holderDials.Load() > int64(measured/(lock.Info().Timeout/15)):
		return fmt.Errorf("the holder opened %d connections, want at most one per switch time", holderDials.Load())
	case lock.Context().Err() != nil:
		return fmt.Errorf("the holder lost its lock: %w", context.Cause(lock.Context()))
	}
	return nil
}

func TestManyClientsOfASlowLeaderMakeProgress(t *testing.T) {
	testutil.Slow(t)
	for _, endpoints := range []int{1, 3} {
		t.Run(fmt.Sprint(endpoints, " endpoints"), virtual(func(t *testing.T) {
			if err := overloadSlowLeader(t, 120, endpoints); err != nil {
				t.Error(err)
			}
		}))
	}
}

// A client stays patient only while the load lasts, and a single pause does not make it patient at all.
func TestFailoverIsFastAgainAfterASlowPeriod(t *testing.T) {
	testutil.Slow(t)
	for name, slowPeriod := range map[string]func(*testing.T, *slowNode, *client.Client){
		"none": func(*testing.T, *slowNode, *client.Client) {},
		"pause": func(t *testing.T, n *slowNode, c *client.Client) {
			time.AfterFunc(700*time.Millisecond, n.freeze())
			mustAcquire(t, c, "during")
			time.Sleep(time.Second)
		},
		"two slow calls": func(t *testing.T, n *slowNode, c *client.Client) {
			n.Intercept(func(_ context.Context, _ any, apply func() error) error {
				time.Sleep(1900 * time.Millisecond)
				return apply()
			})
			mustAcquire(t, c, "slow 1")
			mustAcquire(t, c, "slow 2")
			n.failNext()
			mustAcquire(t, c, "fast")
			time.Sleep(2 * time.Second)
		},
		"load": func(t *testing.T, n *slowNode, c *client.Client) {
			clients := []*client.Client{c}
			for range 60 {
				clients = append(clients, dialWith(t, client.Config{Endpoints: []string{n.addr}}))
			}
			stop := keepBusy(t, clients, new(atomic.Int64))
			time.Sleep(10 * time.Second)
			stop()
			mustAcquire(t, c, "idle")
			time.Sleep(20 * time.Second)
		},
	} {
		t.Run(name, virtual(func(t *testing.T) {
			first := serveSlowly(t, nil)
			second := serve(t, nil)
			second.follow(first.addr, first.addr)
			c := dialWith(t, client.Config{Endpoints: []string{first.addr, second.addr}})
			mustAcquire(t, c, "before")
			time.Sleep(time.Second)
			slowPeriod(t, first, c)
			second.failNext()
			defer first.freeze()()
			began := time.Now()
			if mustAcquire(t, c, "after"); time.Since(began) > 800*time.Millisecond || second.Holder("after").Token == 0 {
				t.Errorf("the call took %v, want a response from the second node within 0.8s", time.Since(began))
			}
		}))
	}
}

func TestBusyNodeThatFreezesIsLeftWithinTheBound(t *testing.T) {
	testutil.Slow(t)
	runVirtual(t, func(t *testing.T) {
		first := serveSlowly(t, nil)
		second := serve(t, nil)
		second.follow(first.addr, first.addr)
		clients := make([]*client.Client, 120)
		for i := range clients {
			clients[i] = dialWith(t, client.Config{Endpoints: []string{first.addr, second.addr}})
		}
		stop := keepBusy(t, clients, new(atomic.Int64))
		time.Sleep(20 * time.Second)
		stop()
		second.failNext()
		defer first.freeze()()
		var wg sync.WaitGroup
		for i, c := range clients {
			wg.Go(func() {
				began := time.Now()
				if _, err := c.Acquire(t.Context(), fmt.Sprint("after ", i), "me", timeout); err != nil || time.Since(began) > 8500*time.Millisecond {
					t.Errorf("the call returned %v after %v, want a response within 8s and a backoff", err, time.Since(began))
				}
			})
		}
		wg.Wait()
	})
}

// A late response shows that the node was only busy, so the client continues on the same connection.
func TestConnectionSurvivesALateResponse(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes, endpoints := slowCluster(t)
		var dials atomic.Int64
		c := dialWith(t, client.Config{Endpoints: endpoints, DialOptions: []grpc.DialOption{countDials(&dials, endpoints[0])}})
		mustAcquire(t, c, "first")
		time.Sleep(time.Second)
		time.AfterFunc(1500*time.Millisecond, nodes[0].freeze())
		mustAcquire(t, c, "during")
		time.Sleep(time.Minute)
		if mustAcquire(t, c, "after"); dials.Load() != 1 {
			t.Errorf("the client dialed the leader %d times, want once", dials.Load())
		}
	})
}

func countDials(dials *atomic.Int64, to string) grpc.DialOption {
	return grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		if addr == to {
			dials.Add(1)
		}
		return dialNode(ctx, addr)
	})
}

// A load balancer may route a new connection to a node that works.
func TestOnlyEndpointIsRedialedAtOnceIfItsNodeFreezes(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		frozen := serveSlowly(t, nil)
		healthy := serve(t, nil)
		var dials atomic.Int64
		balancer := grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			if dials.Add(1) <= 2 {
				return dialNode(ctx, frozen.addr)
			}
			return dialNode(ctx, healthy.addr)
		})
		c := dialWith(t, client.Config{Endpoints: []string{"balancer:1"}, DialOptions: []grpc.DialOption{balancer}})
		mustAcquire(t, c, "before")
		time.Sleep(time.Second)
		defer frozen.freeze()()
		began := time.Now()
		if mustAcquire(t, c, "after"); time.Since(began) > 5*time.Second {
			t.Errorf("the call took %v, want 0.8s to leave the frozen node, 2s for the handshake with it, and backoffs", time.Since(began))
		}
	})
}

func TestNodeThatIsDownIsNotDialedWhileAnotherServes(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		down := refusingAddr(t)
		up := serve(t, nil)
		var dials atomic.Int64
		c := dialWith(t, client.Config{Endpoints: []string{down, up.addr}, DialOptions: []grpc.DialOption{countDials(&dials, down)}})
		for i := range 60 {
			mustAcquire(t, c, fmt.Sprint(i))
			time.Sleep(time.Second)
		}
		if dials.Load() > 2 {
			t.Errorf("%d dials in a minute, want at most 2", dials.Load())
		}
	})
}

// The client's only connection is to a node without a leader, and stays so after the other node has returned.
func TestRedialsBackOffDuringAnOutageAndFindANodeThatReturns(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		leaderless := serve(t, nil)
		down := refusingAddr(t)
		leaderless.follow("", "")
		var dials atomic.Int64
		c := dialWith(t, client.Config{Endpoints: []string{leaderless.addr, down}, DialOptions: []grpc.DialOption{countDials(&dials, down)}})
		done := make(chan error, 1)
		go func() {
			_, err := c.Acquire(t.Context(), "job", "me", timeout)
			done <- err
		}()
		time.Sleep(20 * time.Second)
		dials.Store(0)
		if time.Sleep(time.Minute); dials.Load() > 20 {
			t.Errorf("%d dials in a minute, want at most 20", dials.Load())
		}
		serveAt(t, down, nil)
		began := time.Now()
		if err := <-done; err != nil || time.Since(began) > 5*time.Second+client.DefaultBackoffMax {
			t.Errorf("the call returned %v after %v, want a response within 5s and a backoff", err, time.Since(began))
		}
	})
}

// rejectAcquires makes m reject acquires as overloaded, and counts them.
func (m *testNode) rejectAcquires() *atomic.Int64 {
	tries := new(atomic.Int64)
	m.Intercept(func(_ context.Context, req any, apply func() error) error {
		if _, ok := req.(wire.AcquireRequest); ok {
			tries.Add(1)
			return sema.ErrOverloaded
		}
		return apply()
	})
	return tries
}

func TestRetriesHaveABudget(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		const calls = 500
		m := serve(t, nil)
		c := dialWith(t, client.Config{Endpoints: []string{m.addr}})
		tries := m.rejectAcquires()
		var wg sync.WaitGroup
		for i := range calls {
			wg.Go(func() {
				if _, err := c.Acquire(t.Context(), fmt.Sprint(i), "me", timeout); err != nil {
					t.Error(err)
				}
			})
		}
		time.Sleep(450 * time.Millisecond)
		if retries := tries.Load() - calls; retries < 20 || retries > 30 {
			t.Errorf("%d retries in 0.45 s, want the burst of 20 and up to 10 more", retries)
		}
		m.failNext()
		began := time.Now()
		if wg.Wait(); time.Since(began) > 100*time.Millisecond {
			t.Errorf("the calls completed %v after the overload, want one retry to bring back the others", time.Since(began))
		}
	})
}

func TestRenewalsAreExemptFromTheBudget(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		m := serve(t, nil)
		c := dialWith(t, client.Config{Endpoints: []string{m.addr}})
		mustAcquire(t, c, "held")
		var renewals atomic.Int64
		m.Intercept(func(_ context.Context, req any, apply func() error) error {
			if _, ok := req.(wire.TouchRequest); ok && renewals.Add(1) > 3 {
				return apply()
			}
			return sema.ErrOverloaded
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var wg sync.WaitGroup
		defer wg.Wait()
		for i := range 200 {
			wg.Go(func() { _, _ = c.Get(ctx, fmt.Sprint(i)) })
		}
		time.Sleep(50 * time.Millisecond) // the budget is used up
		began := time.Now()
		if _, err := c.Touch(t.Context(), "held"); err != nil || time.Since(began) > (25+50+100)*time.Millisecond {
			t.Errorf("the renewal returned %v after %v, want only its three backoffs", err, time.Since(began))
		}
	})
}

func TestWaiterResumesPromptlyAfterManyLeaderChanges(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		const changes, term = 20, time.Second
		m := serve(t, nil)
		var tries atomic.Int64
		m.Intercept(func(_ context.Context, _ any, apply func() error) error {
			if tries.Add(1) > changes {
				return apply()
			}
			time.Sleep(term)
			return &sema.OutcomeUnknownError{Cause: errors.New("leadership lost")}
		})
		c := dialWith(t, client.Config{Endpoints: []string{m.addr}})
		began := time.Now()
		if _, err := c.Lock(t.Context(), "job", client.LockOptions{}); err != nil {
			t.Fatal(err)
		}
		if slept := time.Since(began) - changes*term; slept > changes*client.DefaultBackoffBase {
			t.Errorf("the waiter slept for %v in all, want at most %v each time", slept, client.DefaultBackoffBase)
		}
	})
}

// A node stops reading a stream that has too many open calls, so a release cannot follow the acquires on theirs.
func TestReleasePassesABacklogOfAcquires(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	runVirtual(t, func(t *testing.T) {
		if err := releaseBehindAcquires(t); err != nil {
			t.Error(err)
		}
	})
}

func releaseBehindAcquires(t *testing.T) error {
	m := serve(t, nil)
	c := dial(t, m.addr)
	mustAcquire(t, c, "held")
	proceed := make(chan struct{})
	m.Intercept(func(_ context.Context, req any, apply func() error) error {
		if _, ok := req.(wire.AcquireRequest); ok {
			<-proceed
		}
		return apply()
	})
	var wg sync.WaitGroup
	defer wg.Wait()
	defer close(proceed)
	for i := range 17_000 {
		wg.Go(func() { _, _ = c.Acquire(t.Context(), fmt.Sprint(i), "me", timeout) })
	}
	synctest.Wait()
	return c.Release(withTimeout(t, time.Second), "held")
}

func TestSlowConfirmationsShareTheirExtraConnections(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		m := serve(t, nil)
		dials := new(atomic.Int64)
		c := dialWith(t, client.Config{Endpoints: []string{m.addr}, DialOptions: []grpc.DialOption{countDials(dials, m.addr)}})
		writer := lock(t, c, "job", client.LockOptions{Timeout: time.Hour})
		var readers sync.WaitGroup
		for range 50 {
			readers.Go(func() {
				if _, err := c.Lock(t.Context(), "job", client.LockOptions{Shared: true}); err != nil {
					t.Error(err)
				}
			})
		}
		time.Sleep(15 * time.Second)
		m.Intercept(func(ctx context.Context, req any, apply func() error) error {
			if _, ok := req.(wire.TouchRequest); ok && !wakeup.Sleep(ctx, 5*time.Second) {
				return ctx.Err()
			}
			return apply()
		})
		unlock(t, writer)
		if readers.Wait(); dials.Load() != 3 {
			t.Errorf("the client dialed %d times, want once at first and once after each switch time", dials.Load())
		}
	})
}
