package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// newUniformHarness gives all nodes the same Peers and Join, like the pods of a StatefulSet. The
// initial members are n1 to n3, and later lists the nodes that join. No node is started.
func newUniformHarness(t *testing.T, later ...string) *harness {
	t.Helper()
	h := newDiskHarness(t, 3, nil)
	var join []string
	for _, id := range later {
		cfg := h.newConfig(id)
		cfg.RaftAddr = h.freeAddr()
		cfg.Peers = h.cfgs["n1"].Peers
		h.cfgs[id] = cfg
		join = append(join, cfg.RaftAddr)
	}
	for id, cfg := range h.cfgs {
		cfg.Join = join
		h.cfgs[id] = cfg
	}
	return h
}

func (h *harness) loseDisk(id string) {
	h.t.Helper()
	h.kill(id)
	h.wipe(id)
}

// startUniform starts nodes concurrently, because they may wait for each other. Like a service manager,
// it restarts those that exit, until ready returns nil.
func (h *harness) startUniform(ready func() error, ids ...string) {
	h.t.Helper()
	type opened struct {
		id   string
		node *cluster.Node
		err  error
	}
	nodes := make(chan opened, len(ids))
	start := func(id string) {
		cfg := h.cfgs[id]
		go func() {
			node, err := cluster.Open(h.t.Context(), cfg)
			nodes <- opened{id, node, err}
		}()
	}
	for _, id := range ids {
		start(id)
	}
	for range ids {
		o := <-nodes
		if o.err != nil {
			h.t.Fatalf("open %s: %v", o.id, o.err)
		}
		h.nodes[o.id] = o.node
	}
	testutil.Eventually(h.t, "the nodes are ready", func() error {
		for _, id := range ids {
			if err := h.nodes[id].Err(); err != nil {
				<-h.nodes[id].Done()
				h.start(id)
				return fmt.Errorf("%s shut down: %w", id, err)
			}
		}
		return ready()
	})
}

func (h *harness) clusterID(id string) string {
	h.t.Helper()
	st, err := h.nodes[id].Backend().Status(context.Background(), wire.StatusRequest{NodeOnly: true})
	if err != nil {
		h.t.Fatal(err)
	}
	return st.ClusterID
}

func (h *harness) hasLeader() error {
	if h.leading() == nil {
		return errNoLeader
	}
	return nil
}

// With both Peers and Join set, initial members bootstrap and other nodes join. An initial member that
// lost its disk rejoins after its removal, without a restart or a configuration change.
func TestUniformConfigBootstrapsJoinsAndRejoins(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := newUniformHarness(t, "n4")
		h.startUniform(h.hasLeader, "n1", "n2", "n3", "n4")
		h.awaitVoters("n1", "n2", "n3", "n4")
		held := acquire(t, h.leader(), "kept", "me", time.Hour)

		for range 2 { // in the second round, n1 is a member that joined
			h.loseDisk("n1")
			h.start("n1")
			h.awaitLog("node n1 is already a member with a different disk; if that disk is lost, remove the node first: semanode remove n1")
			ctx := testContext(t)
			if err := localClient(t, h.leader()).RemoveNode(ctx, "n1", false); err != nil {
				t.Fatal(err)
			}
			h.awaitVoters("n1", "n2", "n3", "n4")
			h.close("n1")
			h.start("n1") // with its new membership
			h.awaitVoters("n1", "n2", "n3", "n4")
		}
		if info, err := h.leader().Get(t.Context(), "kept"); err != nil || info.Token != held.Token {
			t.Errorf("the lock was lost: %+v, %v", info, err)
		}
		h.remove("n4")
		node := h.start("n4") // a removed member does not rejoin by itself
		<-node.Done()
		if err := node.Err(); !errors.Is(err, cluster.ErrRemoved) {
			t.Errorf("the node shut down with the wrong error: %v", err)
		}
		delete(h.nodes, "n4")
	})
}

// With the other nodes down, a node that lost its disk cannot detect the existing cluster and starts to
// bootstrap. It must not vote, and must join once the others return.
func TestDiskLossWhileOthersAreDownDoesNotVote(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := newUniformHarness(t, "n4")
		h.startUniform(h.hasLeader, "n1", "n2", "n3")
		held := acquire(t, h.leader(), "kept", "me", time.Hour)
		h.loseDisk("n1")
		h.kill("n2")
		h.kill("n3")
		lost := h.start("n1")
		h.start("n2")
		// n2 and the empty disk would form a quorum.
		<-lost.Done()
		if err := lost.Err(); err == nil || !strings.Contains(err.Error(), "restart the node to join") {
			t.Fatalf("the node shut down with the wrong error: %v", err)
		}
		h.start("n1")
		h.awaitLog("has no leader")
		if h.leading() != nil {
			t.Fatal("a leader was elected with the vote of an empty disk")
		}
		h.start("n3")
		ctx := testContext(t)
		if err := localClient(t, h.leader()).RemoveNode(ctx, "n1", false); err != nil {
			t.Fatal(err)
		}
		h.awaitVoters("n1", "n2", "n3")
		if info, err := h.leader().Get(ctx, "kept"); err != nil || info.Token != held.Token {
			t.Errorf("the lock was lost: %+v, %v", info, err)
		}
	})
}

// If all initial members lose their disks, they could bootstrap a second cluster and grant locks that
// are still held. The members that joined later prevent that.
func TestLaterMembersPreventSecondBootstrap(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := newUniformHarness(t, "n4", "n5")
		all := []string{"n1", "n2", "n3", "n4", "n5"}
		h.startUniform(h.hasLeader, all...)
		h.awaitVoters(all...)
		before := h.clusterID("n4")
		for _, id := range all[:3] {
			h.loseDisk(id)
		}
		h.startUniform(func() error {
			for _, id := range all[:3] {
				if got := h.clusterID(id); got != before {
					return fmt.Errorf("%s is in cluster %q, want %q", id, got, before)
				}
			}
			return nil
		}, all[:3]...)
		if h.leading() != nil {
			t.Error("a leader was elected with two of five votes")
		}
	})
}

func TestJoinRequiresSameInitialMembers(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := newUniformHarness(t, "n4")
		h.startUniform(h.hasLeader, "n1", "n2", "n3")
		cfg := h.cfgs["n4"]
		cfg.Join = []string{cfg.Peers[0].Addr}
		cfg.Peers = cfg.Peers[:2]
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if _, err := cluster.Open(ctx, cfg); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Open: got %v, want DeadlineExceeded", err)
		}
		h.awaitLog("belongs to a cluster with the initial members n1=")
	})
}
