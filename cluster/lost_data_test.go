package cluster_test

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// statusWarnings returns the warnings of the cluster's status, as one node sees it.
func statusWarnings(t *testing.T, n *cluster.Node) string {
	t.Helper()
	st, err := n.Backend().Status(t.Context(), wire.StatusRequest{})
	testutil.Must(t, err)
	return strings.Join(st.Warnings(), "\n")
}

func TestLeaderReportsRevertedFollower(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		leader, reverted, other := h.roles()
		image := h.disks[reverted].Image()
		acquire(t, h.leader(), "job", "alice", time.Hour)
		time.Sleep(time.Second)
		h.kill(reverted)
		h.disks[reverted].Restore(image)
		h.start(reverted)
		h.awaitLog("[ERROR] " + leader + ": node has lost entries")
		if got := statusWarnings(t, h.nodes[other]); !strings.Contains(got, "node "+reverted+" has lost entries") {
			t.Errorf("got the warnings %q", got)
		}
		h.remove(reverted)
		if got := statusWarnings(t, h.nodes[other]); got != "" {
			t.Errorf("after the removal, got the warnings %q", got)
		}
	})
}

// The test follows the advice of the error: the node's backup has the lock that the cluster lost, and the node rejoins.
func TestDivergedNodeStopsAndKeepsItsData(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := newDiskHarness(t, 3, nil)
		cut := make(chan string, 1) // holds the address that is cut off, or ""
		cut <- ""
		for id := range h.cfgs {
			h.configure(id, func(cfg *cluster.Config) {
				cfg.Host.Network = routedNetwork{cfg.Host.Network, func(addr string) string {
					isolated := <-cut
					if cut <- isolated; isolated == addr || isolated == cfg.RaftAddr {
						return closedPort
					}
					return addr
				}}
			})
		}
		isolate := func(addr string) { <-cut; cut <- addr }
		leader, reverted, lagging := h.startAll().roles()
		h.close(reverted)
		h.clone(reverted)
		testutil.Must(t, h.start(reverted).WaitReady(testContext(t)))
		h.close(lagging)
		acquire(t, h.nodes[leader], "forgotten", "alice", time.Hour)
		isolate(h.cfgs[leader].RaftAddr) // its open connections end when the follower restarts
		h.restartWith(reverted, func(cfg *cluster.Config) { cfg.DataDir = h.cfgs["copy"].DataDir })
		testutil.Must(t, h.start(lagging).WaitReady(testContext(t)))
		isolate("")
		h.expectQuarantine(leader, "reverted to a disk snapshot")

		var saved bytes.Buffer
		testutil.Must(t, cluster.SaveDirectory(t.Context(), h.cfgs[leader].DataDir, &saved, nil))
		if summary, err := cluster.ReadBackup(&saved, fsm.New()); err != nil || summary.Header.Facts.Holds != 1 {
			t.Errorf("got the backup %+v, %v, want one lock", summary, err)
		}
		testutil.Must(t, localClient(t, h.leader()).RemoveNode(testContext(t), leader, false))
		h.prepareJoin(leader)
		h.start(leader)
		h.awaitVoters("n1", "n2", "n3")
	})
}

// startGrownCluster starts one node, and adds two.
func startGrownCluster(t *testing.T) *harness {
	h := startHarness(t, 1, func(cfg *cluster.Config) { cfg.ListenBeforeBootstrap = true })
	if got := statusWarnings(t, h.leader()); got != "" {
		t.Errorf("a single node has the warnings %q", got)
	}
	for _, id := range []string{"n2", "n3"} {
		h.prepareJoin(id)
		h.start(id)
	}
	h.awaitVoters("n1", "n2", "n3")
	acquire(t, h.leader(), "job", "alice", time.Hour)
	return h
}

func TestFirstNodeDoesNotBootstrapAgain(t *testing.T) {
	for _, downtime := range []time.Duration{0, 3 * time.Second, time.Minute} {
		runSimulated(t, downtime.String(), func(t *testing.T) {
			h := startGrownCluster(t)
			h.kill("n1")
			h.wipe("n1")
			time.Sleep(downtime)
			before := len(h.logs.String())
			h.start("n1")
			h.expectQuarantine("n1", "another cluster lists this node")
			if strings.Contains(h.logs.String()[before:], "n1: became the leader") {
				t.Error("the node led a second cluster")
			}
		})
	}
}

func TestSecondClusterDoesNotServeAfterRestarts(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startGrownCluster(t)
		h.closeAll()
		h.wipe("n1")
		testutil.Must(t, h.start("n1").WaitReady(testContext(t)))
		h.start("n2")
		h.start("n3")
		for range 5 {
			if err := h.awaitExit("n1"); !errors.Is(err, cluster.ErrFoundedAgain) {
				t.Fatalf("got %v, want ErrFoundedAgain", err)
			}
			time.Sleep(10 * time.Second)
			if err := h.start("n1").WaitReady(testContext(t)); err == nil {
				t.Fatal("the second cluster serves again")
			}
		}
	})
}

func TestFirstNodeWarnsUntilItsPeersAreReplaced(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startGrownCluster(t)
		const warning = "n1: --peers lists only this node"
		h.awaitLog(warning)
		if got := statusWarnings(t, h.nodes["n2"]); !strings.Contains(got, warning) {
			t.Errorf("got the warnings %q", got)
		}
		node := h.restartWith("n1", func(cfg *cluster.Config) {
			cfg.Peers = nil
			cfg.Join = []string{h.cfgs["n2"].RaftAddr}
		})
		testutil.Must(t, node.WaitReady(testContext(t)))
		if got := statusWarnings(t, node); got != "" {
			t.Errorf("with Join, got the warnings %q", got)
		}
	})
}
