package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/server/host"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// A nodeWatch is a watch on one node, without a client that would retry it.
type nodeWatch struct {
	synced chan struct{} // closed when the first state is complete
	ended  chan error
}

func startNodeWatch(t *testing.T, n *cluster.Node) nodeWatch {
	w := nodeWatch{synced: make(chan struct{}), ended: make(chan error, 1)}
	go func() {
		w.ended <- n.Backend().Watch(t.Context(), wire.WatchRequest{}, func(change wire.EncodedChange) error {
			if wire.DecodeChange(change).GetSynced() {
				close(w.synced)
			}
			return nil
		})
	}()
	return w
}

func startSyncedWatch(t *testing.T, n *cluster.Node) nodeWatch {
	t.Helper()
	w := startNodeWatch(t, n)
	testutil.Receive(t, "the first state of the watch", w.synced)
	return w
}

// expectRejection checks that the watch ends without any state.
func (w nodeWatch) expectRejection(t *testing.T) {
	t.Helper()
	select {
	case <-w.synced:
		t.Error("the watch got a state")
	case err := <-w.ended:
		if !errors.Is(err, sema.ErrNotLeader) {
			t.Errorf("got %v, want ErrNotLeader", err)
		}
	}
}

// The leader and one follower are in contact, but the three other nodes could have elected another leader.
func TestWatchBeginsOnlyAfterAQuorum(t *testing.T) {
	for _, role := range []string{"leader", "follower"} {
		runSimulated(t, role, func(t *testing.T) {
			h := startHarness(t, 5, nil)
			nodes := map[string]*cluster.Node{"leader": h.leader(), "follower": h.follower()}
			testutil.Must(t, nodes["follower"].WaitReady(testContext(t)))
			for id, n := range h.nodes {
				if n != nodes["leader"] && n != nodes["follower"] {
					h.kill(id)
				}
			}
			if !nodes["leader"].IsLeader() {
				t.Fatal("inconclusive: the leader has already stepped down")
			}
			startNodeWatch(t, nodes[role]).expectRejection(t)
		})
	}
}

// A packetFilter stalls each connection to one address at its first write above a size.
type packetFilter struct {
	addr    atomic.Value // a string
	maxSize atomic.Int64
}

type filteredNetwork struct {
	host.Network
	filter *packetFilter
}

func (n filteredNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return &filteredConn{Conn: conn, addr: addr, filter: n.filter}, nil
}

type filteredConn struct {
	net.Conn
	addr    string
	filter  *packetFilter
	stalled atomic.Bool
}

func (c *filteredConn) Write(p []byte) (int, error) {
	if c.filter.addr.Load() == c.addr && int64(len(p)) > c.filter.maxSize.Load() {
		c.stalled.Store(true)
	}
	if c.stalled.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func TestOutdatedFollowerEndsItsWatches(t *testing.T) {
	for name, fault := range map[string]struct {
		maxSize    int64
		forwarding string // see forwardingFault
	}{
		"Raft port blocked":                 {maxSize: 0},
		"large packets lost":                {maxSize: smallMTU},
		"large packets lost and polls fail": {maxSize: smallMTU, forwarding: "hangs"},
	} {
		runSimulated(t, name, func(t *testing.T) {
			var filter packetFilter
			forwarding := map[string]*forwardingFault{}
			h := startHarness(t, 3, func(c *cluster.Config) {
				forwarding[c.ID] = &forwardingFault{Network: filteredNetwork{c.Host.Network, &filter}}
				c.Host.Network = forwarding[c.ID]
				c.ElectionTimeout = time.Second
			})
			leader := h.leader()
			follower := h.follower()
			onLeader := startSyncedWatch(t, leader)
			onFollower := startSyncedWatch(t, follower)

			filter.maxSize.Store(fault.maxSize)
			filter.addr.Store(h.cfgs[follower.ID()].RaftAddr)
			forwarding[follower.ID()].set(fault.forwarding)
			large := fsm.Batch{Stamp: fsm.Stamp{Term: leader.Term(), Clock: leader.Clock()}}
			for i := range 40 {
				large.Commands = append(large.Commands, fsm.Command{Kind: fsm.Query, Name: fmt.Sprint(i, strings.Repeat("x", 100))})
			}
			testutil.Must(t, leader.ApplyEntry(large).Error())

			select {
			case err := <-onFollower.ended:
				if !errors.Is(err, sema.ErrNotLeader) {
					t.Errorf("got %v, want ErrNotLeader", err)
				}
			case <-time.After(8 * time.Second):
				t.Fatal("the follower's watch is still open")
			}
			startNodeWatch(t, follower).expectRejection(t)
			if len(onLeader.ended) > 0 {
				t.Errorf("the leader's watch ended: %v", <-onLeader.ended)
			}

			filter.maxSize.Store(math.MaxInt64)
			forwarding[follower.ID()].set("")
			acquire(t, leader, "held", "alice", time.Hour)
			time.Sleep(time.Minute) // until the stalled connections have timed out
			expectWatchShowsHeld(t, follower)
		})
	}
}

func TestOutageEndsWatches(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		leader, follower, other := h.roles()
		w := startSyncedWatch(t, h.nodes[leader])
		h.kill(follower)
		h.kill(other)
		if err := testutil.Receive(t, "the end of the watch", w.ended); !errors.Is(err, sema.ErrNotLeader) {
			t.Errorf("got %v, want ErrNotLeader", err)
		}
	})
}

func TestWatchStaysOpenInAnIdleClusterAndThroughAHandover(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		var watches []nodeWatch
		for _, n := range h.nodes {
			watches = append(watches, startSyncedWatch(t, n))
		}
		time.Sleep(30 * time.Second)
		h.leader().HandOver()
		time.Sleep(30 * time.Second)
		for _, w := range watches {
			if len(w.ended) > 0 {
				t.Errorf("a watch ended: %v", <-w.ended)
			}
		}
	})
}
