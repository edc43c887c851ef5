package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// staleNames routes new connections as outdated DNS records do. Open connections stay where they are.
type staleNames struct {
	mu      sync.Mutex
	targets map[string]string
}

func (s *staleNames) install(cfg *cluster.Config) {
	cfg.Host.Network = routedNetwork{cfg.Host.Network, s.route}
}

func (s *staleNames) route(addr string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if target, ok := s.targets[addr]; ok {
		return target
	}
	return addr
}

func (s *staleNames) set(targets map[string]string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.targets = targets
}

func (s *staleNames) swap(a, b string) { s.set(map[string]string{a: b, b: a}) }

// statusAt returns the status of the cluster as one node reports it.
func (h *harness) statusAt(id string) sema.ClusterStatus {
	h.t.Helper()
	st, err := h.nodes[id].Backend().Status(context.Background(), wire.StatusRequest{})
	testutil.Must(h.t, err)
	return st
}

func statusOf(t *testing.T, st sema.ClusterStatus, id string) sema.NodeStatus {
	t.Helper()
	i := slices.IndexFunc(st.Nodes, func(n sema.NodeStatus) bool { return n.ID == id })
	if i < 0 {
		t.Fatalf("%s is missing from %+v", id, st)
	}
	return st.Nodes[i]
}

// awaitHealthy waits until every running node is ready and reaches all members.
func (h *harness) awaitHealthy() {
	h.t.Helper()
	testutil.Eventually(h.t, "all nodes are ready and reach each other", func() error {
		for id, node := range h.nodes {
			if reasons := node.Unready(); len(reasons) > 0 {
				return fmt.Errorf("%s is not ready: %q", id, reasons)
			}
			for _, n := range h.statusAt(id).Nodes {
				if n.Err != "" {
					return fmt.Errorf("%s cannot reach %s: %s", id, n.ID, n.Err)
				}
			}
		}
		return nil
	})
}

// checkForwarding makes each node the leader in turn, and sends every kind of forwarded call through each node.
func checkForwarding(t *testing.T, h *harness) {
	t.Helper()
	for leader := range h.nodes {
		_, err := localClient(t, h.leader()).TransferLeadership(testContext(t), leader)
		testutil.Must(t, err)
		h.awaitHealthy()
		for id, node := range h.nodes {
			c := localClient(t, node)
			name := leader + "/" + id
			acquire(t, c, name, "me", time.Hour) // on the multiplexed stream
			_, err := c.List(testContext(t), sema.ListRequest{Prefix: name})
			testutil.Must(t, err)
			testutil.Must(t, c.Save(testContext(t), sema.SaveRequest{}, io.Discard))
		}
	}
}

func TestNodesRecoverFromSwappedAddresses(t *testing.T) {
	for _, roles := range []string{"two followers", "leader and follower", "initial and later member"} {
		runSimulated(t, roles, func(t *testing.T) {
			var names staleNames
			h := startHarness(t, 3, names.install)
			leader, a, b := h.roles()
			switch roles {
			case "leader and follower":
				b = leader
			case "initial and later member":
				b = "n4"
				h.prepareJoin(b)
				h.configure(b, names.install)
				h.start(b)
				h.awaitVoters("n1", "n2", "n3", "n4")
			}
			h.kill(a)
			h.kill(b)
			names.swap(h.cfgs[a].RaftAddr, h.cfgs[b].RaftAddr)
			h.start(a)
			h.start(b)
			for id := range h.nodes {
				if id == a || id == b {
					continue
				}
				testutil.Eventually(t, id+" reports the swap", func() error {
					if n := statusOf(t, h.statusAt(id), a); n.Err != "its address now belongs to node "+b {
						return fmt.Errorf("got %+v", n)
					}
					return nil
				})
			}

			names.set(nil)
			h.awaitHealthy()
			checkForwarding(t, h)
		})
	}
}

// The leader reaches the follower, so the follower forwards its calls to the leader's address.
func TestFollowerRecoversFromWrongAddressOfLeader(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		leader, follower, other := h.roles()
		var names staleNames
		names.swap(h.cfgs[leader].RaftAddr, h.cfgs[other].RaftAddr)
		node := h.restartWith(follower, names.install)
		testutil.Must(t, node.WaitLeader(testContext(t)))
		c := localClient(t, node)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if _, err := c.Acquire(ctx, "job", "me", time.Hour); err == nil || errors.Is(err, sema.ErrOutcomeUnknown) {
			t.Errorf("got %v, want a failure without effect", err)
		}

		names.set(nil)
		acquire(t, c, "job", "me", time.Hour)
	})
}

func TestJoinRecoversFromWrongAddressOfLeader(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		leader, follower, _ := h.roles()
		var names staleNames
		names.swap(h.cfgs[leader].RaftAddr, h.cfgs[follower].RaftAddr)
		h.prepareJoin("n4")
		h.configure("n4", names.install)
		h.start("n4")
		h.awaitLog("n4: waiting to join the cluster")

		names.set(nil)
		h.awaitVoters("n1", "n2", "n3", "n4")
	})
}

func TestReplacementAtSameAddressGetsNewConnections(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		checkForwarding(t, h)
		id := h.follower().ID()
		addr := h.cfgs[id].RaftAddr
		h.remove(id)
		h.prepareJoin(id)
		h.configure(id, func(cfg *cluster.Config) { cfg.RaftAddr = addr })
		h.start(id)
		h.awaitVoters("n1", "n2", "n3")
		h.awaitHealthy()
		_, err := localClient(t, h.leader()).TransferLeadership(testContext(t), id)
		testutil.Must(t, err)
		h.awaitHealthy()
		for other, node := range h.nodes {
			acquire(t, localClient(t, node), "after/"+other, "me", time.Hour)
			if members := node.PooledMembers(); slices.Contains(members, id) {
				t.Errorf("%s still has a connection for the old disk: %q", other, members)
			}
		}
	})
}

// emptyDisks are the ways in which a process with another disk can have the ID and the address of a member.
var emptyDisks = map[string]func(h *harness, cfg *cluster.Config){
	"an empty disk that bootstraps": func(*harness, *cluster.Config) {},
	"an empty disk that rejoins": func(h *harness, cfg *cluster.Config) {
		cfg.Peers = h.cfgs["n1"].Peers
		cfg.Join = []string{h.leader().RaftAddr()}
	},
}

// replaceDisk restarts a member with an empty disk, after it has applied change.
func (h *harness) replaceDisk(id string, change func(*harness, *cluster.Config)) {
	h.t.Helper()
	h.loseDisk(id)
	h.configure(id, func(cfg *cluster.Config) { change(h, cfg) })
	h.start(id)
}

func TestStatusNeverShowsAnotherDiskAsHealthyVoter(t *testing.T) {
	for name, change := range emptyDisks {
		for _, id := range []string{"n3", "n4"} {
			if id == "n4" && strings.HasSuffix(name, "bootstraps") { // only initial members do
				continue
			}
			runSimulated(t, name+" as "+id, func(t *testing.T) {
				h := startHarness(t, 3, nil)
				if id == "n4" {
					h.prepareJoin(id)
					h.start(id)
					h.awaitVoters("n1", "n2", "n3", "n4")
				}
				h.awaitHealthy()
				h.replaceDisk(id, change)
				h.awaitLog(id + ": waiting to join the cluster")

				for at := range h.nodes {
					n := statusOf(t, h.statusAt(at), id)
					marked := n.Err != "" || n.State == "joining"
					if !marked || n.Voter != (at != id) {
						t.Errorf("%s reports %+v", at, n)
					}
				}
				checkCombined := func() {
					t.Helper()
					endpoints := []string{h.nodes[id].GRPCAddr()} // the first endpoint wins a tie
					for _, node := range h.nodes {
						if node.ID() != id {
							endpoints = append(endpoints, node.GRPCAddr())
						}
					}
					st, err := h.connect(client.Config{Endpoints: endpoints}).Status(testContext(t))
					testutil.Must(t, err)
					if n := statusOf(t, st, id); !n.Voter || n.State != "unreachable" {
						t.Errorf("the client reports %+v, want an unreachable voter", n)
					}
				}
				checkCombined()
				for other := range h.nodes {
					if other != id && other != "n1" {
						h.kill(other)
					}
				}
				testutil.Until(t, "the last member has no leader", func() bool { return h.nodes["n1"].Leader().ID == "" })
				checkCombined()
			})
		}
	}
}

// A removed node keeps running for as long as it is cut off from the others.
func TestStatusDoesNotTakeRemovedDiskForItsReplacement(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		id := h.follower().ID()
		h.kill(id)
		removed := h.cfgs[id]
		testutil.Must(t, localClient(t, h.leader()).RemoveNode(testContext(t), id, false))
		h.prepareJoin(id)
		h.start(id)
		h.awaitVoters("n1", "n2", "n3")
		h.kill(id)

		removed.Host.Network = routedNetwork{h.network, func(string) string { return closedPort }}
		h.cfgs[id] = removed
		h.start(id)
		st, err := h.client().Status(testContext(t))
		testutil.Must(t, err)
		if n := statusOf(t, st, id); n.State != "unreachable" {
			t.Errorf("got %+v, want an unreachable member", n)
		}
	})
}

func TestOtherClusterDoesNotCountAsReachableMember(t *testing.T) {
	simulate(t, func(t *testing.T) {
		var names staleNames
		h := startHarness(t, 3, names.install)
		_, follower, other := h.roles()
		h.kill(follower)
		foreign := h.newConfig("foreign")
		foreign.ID = follower
		foreign.RaftAddr = h.freeAddr()
		foreign.Peers = []cluster.Peer{{ID: follower, Addr: foreign.RaftAddr}, {ID: "n9", Addr: h.freeAddr()}}
		h.cfgs["foreign"] = foreign
		partner := h.newConfig("n9")
		partner.RaftAddr = foreign.Peers[1].Addr
		partner.Peers = foreign.Peers
		h.cfgs["n9"] = partner
		leader := h.leader()
		h.start("n9")
		testutil.Must(t, h.start("foreign").WaitLeader(testContext(t)))
		names.set(map[string]string{h.cfgs[follower].RaftAddr: foreign.RaftAddr})

		err := localClient(t, leader).RemoveNode(testContext(t), other, false)
		if !errors.Is(err, sema.ErrMembership) || !strings.Contains(err.Error(), "only 1 of the 2") {
			t.Errorf("got %v, want a rejected removal", err)
		}
	})
}

// The member's real disk may return with the old version, which could not read the log after an upgrade.
func TestAnotherDiskDoesNotRaiseFeatureLevel(t *testing.T) {
	for name, change := range emptyDisks {
		runSimulated(t, name, func(t *testing.T) {
			h := startHarness(t, 3, func(cfg *cluster.Config) {
				if cfg.ID == "n3" {
					cfg.Host.Level = fsm.LevelTerms
				}
			})
			testutil.Until(t, "the cluster has the old level", func() bool { return h.leader().Level() == fsm.LevelTerms })
			h.configure("n3", func(cfg *cluster.Config) { cfg.Host.Level = 0 })
			h.replaceDisk("n3", change)
			time.Sleep(10 * time.Second)
			if level := h.leader().Level(); level != fsm.LevelTerms {
				t.Errorf("the level is %d, want %d", level, fsm.LevelTerms)
			}
		})
	}
}
