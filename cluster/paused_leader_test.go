package cluster_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/server/host"
	"github.com/semanode/sema/internal/testkit/gate"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire/semav1"
)

// pausableNetwork is a node's network that can hold back all traffic with other nodes. To them, the node appears paused.
type pausableNetwork struct {
	host.Network
	gate gate.Gate
}

func (p *pausableNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := p.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	paused := &pausableConn{Conn: conn, gate: &p.gate}
	paused.classified.Store(true)
	paused.toPeer.Store(true)
	return paused, nil
}

func (p *pausableNetwork) Listen(ctx context.Context, addr string) (net.Listener, error) {
	lis, err := p.Network.Listen(ctx, addr)
	if err != nil {
		return nil, err
	}
	return pausableListener{lis, &p.gate}, nil
}

type pausableListener struct {
	net.Listener
	gate *gate.Gate
}

func (l pausableListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &pausableConn{Conn: conn, gate: l.gate}, nil
}

type pausableConn struct {
	net.Conn
	gate       *gate.Gate
	classified atomic.Bool
	toPeer     atomic.Bool
	closed     atomic.Bool
}

func (c *pausableConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 && !c.classified.Swap(true) {
		c.toPeer.Store(b[0] == 'S') // a node's hello starts with "SEMA"
	}
	if c.toPeer.Load() && !c.closed.Load() {
		c.gate.Pass(nil)
	}
	return n, err
}

func (c *pausableConn) Write(b []byte) (int, error) {
	if c.toPeer.Load() {
		c.gate.Pass(nil)
	}
	return c.Conn.Write(b)
}

func (c *pausableConn) Close() error {
	c.closed.Store(true)
	return c.Conn.Close()
}

// startPausable starts a cluster, and returns a function that pauses the traffic between one node and the others.
func startPausable(t *testing.T, electionTimeout time.Duration) (*harness, func(*cluster.Node, time.Duration)) {
	networks := map[string]*pausableNetwork{}
	h := startHarness(t, 3, func(c *cluster.Config) {
		networks[c.ID] = &pausableNetwork{Network: c.Host.Network}
		c.Host.Network = networks[c.ID]
		c.ElectionTimeout = electionTimeout
	})
	h.leader()
	time.Sleep(5 * time.Second)
	return h, func(n *cluster.Node, d time.Duration) {
		networks[n.ID()].gate.Shut()
		time.AfterFunc(d, networks[n.ID()].gate.Open)
	}
}

// sampleFor calls check every 50 ms.
func sampleFor(d time.Duration, check func(elapsed time.Duration)) {
	for began := time.Now(); time.Since(began) < d; time.Sleep(50 * time.Millisecond) {
		check(time.Since(began))
	}
}

func TestFollowerReportsALeaderThatPausesBriefly(t *testing.T) {
	for _, electionTimeout := range []time.Duration{4 * time.Second, 10 * time.Second} {
		runSimulated(t, fmt.Sprint(electionTimeout), func(t *testing.T) {
			h, pause := startPausable(t, electionTimeout)
			follower := h.follower()
			for i := range 5 {
				pause(h.leader(), 1950*time.Millisecond)
				sampleFor(6*time.Second+time.Duration(i)*230*time.Millisecond, func(elapsed time.Duration) {
					if follower.LeaderHint() == "" {
						t.Fatalf("the follower reports no leader after %v", elapsed)
					}
				})
			}
		})
	}
}

func TestFollowerStaysReadyWhileTheLeaderIsPaused(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h, pause := startPausable(t, 10*time.Second)
		follower := h.follower()
		health := healthv1.NewHealthClient(h.dialGRPC(follower))
		for _, d := range []time.Duration{1200 * time.Millisecond, 1900 * time.Millisecond, 3 * time.Second, 5 * time.Second} {
			pause(h.leader(), d)
			sampleFor(d+5*time.Second, func(elapsed time.Duration) {
				if problems := follower.Unready(); len(problems) > 0 {
					t.Fatalf("%v after the start of a pause of %v: %v", elapsed, d, problems)
				}
				response, err := health.Check(t.Context(), &healthv1.HealthCheckRequest{Service: semav1.Sema_ServiceDesc.ServiceName})
				if response.GetStatus() != healthv1.HealthCheckResponse_SERVING {
					t.Fatalf("%v after the start of a pause of %v: health is %v, %v", elapsed, d, response, err)
				}
			})
		}
		if strings.Contains(h.logs.String(), "cannot forward requests") {
			t.Error("a follower has logged that it cannot forward")
		}
	})
}

func TestWaiterLeavesAPartitionedFollowerDespiteALongElectionTimeout(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h, pause := startPausable(t, 10*time.Second)
		leader := h.leader()
		follower := h.follower()
		acquire(t, leader, "a", "holder", time.Hour)
		granted := make(chan string, 2)
		wait := func(owner string, endpoints ...string) {
			c := h.connect(client.Config{Endpoints: endpoints})
			go func() {
				if _, err := c.Lock(t.Context(), "a", client.LockOptions{Owner: owner}); err == nil {
					granted <- owner
				}
			}()
			time.Sleep(time.Second)
		}
		wait("first", follower.GRPCAddr(), leader.GRPCAddr())
		wait("second", leader.GRPCAddr())

		pause(follower, 20*time.Second)
		time.Sleep(2300 * time.Millisecond)
		sampleFor(17*time.Second, func(elapsed time.Duration) {
			if follower.LeaderHint() != "" {
				t.Fatalf("the follower reports a leader %v after it should have stopped", elapsed)
			}
		})
		testutil.Must(t, leader.Release(t.Context(), "a"))
		if got := testutil.Receive(t, "a grant", granted); got != "first" {
			t.Errorf("the %s waiter got the lock", got)
		}
		time.Sleep(time.Second) // until the partition has ended
	})
}

// inboundPausableNetwork holds back only the connections that other nodes open.
type inboundPausableNetwork struct{ pausableNetwork }

func (p *inboundPausableNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return p.Network.Dial(ctx, addr)
}

// The follower's polls keep working, because they use a connection that the follower has opened.
func TestFollowerReportsNoLeaderIfOnlyRaftHeartbeatsStop(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const electionTimeout = 10 * time.Second
		networks := map[string]*inboundPausableNetwork{}
		h := startHarness(t, 3, func(c *cluster.Config) {
			networks[c.ID] = &inboundPausableNetwork{pausableNetwork{Network: c.Host.Network}}
			c.Host.Network = networks[c.ID]
			c.ElectionTimeout = electionTimeout
		})
		follower := h.follower()
		time.Sleep(5 * time.Second)

		inbound := &networks[follower.ID()].gate
		inbound.Shut()
		defer inbound.Open()
		time.Sleep(2 * time.Second)
		if !h.probeFindsLeader(follower) {
			t.Error("the follower reports no leader after only 2s")
		}
		time.Sleep(electionTimeout/4 + 10*time.Millisecond)
		if h.probeFindsLeader(follower) {
			t.Error("the follower still reports a leader after 2s plus a quarter of the election timeout")
		}
		if follower.Leader().ID == "" {
			t.Error("Raft has already abandoned the leader")
		}
	})
}
