package cluster_test

import (
	"errors"
	"fmt"
	"log"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
)

func threePeers() []cluster.Peer {
	return []cluster.Peer{
		{ID: "n1", Addr: "127.0.0.1:7001"},
		{ID: "n2", Addr: "127.0.0.1:7002"},
		{ID: "n3", Addr: "127.0.0.1:7003"},
	}
}

// withNewConfig runs test in virtual time, with a harness whose nodes are configured by NewConfig and not yet started.
// The harness's log receives the output of slog's default handler. That handler is global, so the test is not parallel.
func withNewConfig(t *testing.T, peers []cluster.Peer, test func(t *testing.T, h *harness)) {
	inVirtualTime(t, func(t *testing.T) {
		previous := log.Writer()
		t.Cleanup(func() { log.SetOutput(previous) })
		h := newHarness(t, 0, nil)
		log.SetOutput(h.logs)
		for _, p := range peers {
			h.useNewConfig(p.ID, peers)
		}
		test(t, h)
	})
}

// useNewConfig gives a node the result of NewConfig, on a simulated host with an empty disk.
func (h *harness) useNewConfig(id string, peers []cluster.Peer) {
	cfg := cluster.NewConfig(id, "", peers...)
	cfg.Host = h.newConfig(id).Host
	h.cfgs[id] = cfg
}

func TestNewConfigLogsLittleAtHealthyStart(t *testing.T) {
	const maxLinesPerNode = 5
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			withNewConfig(t, threePeers()[:size], func(t *testing.T, h *harness) {
				for id := range h.cfgs {
					h.start(id)
				}
				lock, err := localClient(t, h.nodes["n1"]).Lock(testContext(t), "job", client.LockOptions{})
				testutil.Must(t, err)
				testutil.Must(t, lock.Unlock(testContext(t)))
				time.Sleep(2 * time.Minute)

				logs := h.logs.String()
				lines := strings.Count(logs, "\n")
				if lines > size*maxLinesPerNode {
					t.Errorf("got %d lines, want at most %d for each node", lines, maxLinesPerNode)
				}
				if strings.Count(logs, " INFO ") != lines {
					t.Error("a line has another level than Info")
				}
				h.awaitLog("INFO became the leader")
			})
		})
	}
}

func TestNewConfigLogsMissingPeerAtBootstrap(t *testing.T) {
	withNewConfig(t, threePeers(), func(t *testing.T, h *harness) {
		h.start("n1")
		h.start("n2")
		h.awaitLog(`WARN waiting to join the cluster because="the node at 127.0.0.1:7003 is unreachable`)
	})
}

func TestNewConfigLogsStoppedPeer(t *testing.T) {
	withNewConfig(t, threePeers(), func(t *testing.T, h *harness) {
		stopped := h.startAll().follower().ID()
		h.kill(stopped)
		h.awaitLog("WARN node is unreachable node=" + stopped)
	})
}

func TestNewConfigLogsMissingPeersAfterRestart(t *testing.T) {
	withNewConfig(t, threePeers(), func(t *testing.T, h *harness) {
		h.startAll().closeAll()
		before := len(h.logs.String())
		h.start("n1")
		testutil.Until(t, "the log names both missing peers", func() bool {
			logs := h.logs.String()[before:]
			return strings.Contains(logs, "n2 127.0.0.1:7002") && strings.Contains(logs, "n3 127.0.0.1:7003")
		})
	})
}

func TestNewConfigLowersOnlyRaftInfoToDebug(t *testing.T) {
	withNewConfig(t, threePeers(), func(t *testing.T, h *harness) {
		previous := slog.SetLogLoggerLevel(slog.LevelDebug)
		defer slog.SetLogLoggerLevel(previous)
		logger := h.cfgs["n1"].Logger

		logger.Named("raft").Info("routine")
		h.awaitLog("DEBUG routine logger=raft")
		logger.Named("app").Named("raft").Info("routine")
		h.awaitLog("DEBUG routine logger=app.raft")
		logger.Named("raft").Warn("problem")
		h.awaitLog("WARN problem logger=raft")
		logger.Named("audit").With("member", "n2").Info("event")
		h.awaitLog("INFO event logger=audit member=n2")
	})
}

func TestNewConfigRejoinsAfterDiskLoss(t *testing.T) {
	withNewConfig(t, threePeers(), func(t *testing.T, h *harness) {
		lost := h.startAll().follower().ID()
		h.loseDisk(lost)
		node := h.start(lost)
		testutil.Must(t, localClient(t, h.leader()).RemoveNode(testContext(t), lost, false))
		testutil.Must(t, node.WaitReady(testContext(t)))
		h.awaitVoters("n1", "n2", "n3")
	})
}

func TestNewConfigTokensExceedThoseOfEarlierCluster(t *testing.T) {
	withNewConfig(t, threePeers()[:1], func(t *testing.T, h *harness) {
		earlier := acquire(t, h.startAll().leader(), "job", "alice", time.Hour)
		h.loseDisk("n1")
		later := acquire(t, h.startAll().leader(), "job", "bob", time.Hour)
		if later.Token <= earlier.Token {
			t.Errorf("got token %d after %d", later.Token, earlier.Token)
		}
	})
}

func TestNewConfigGrowsClusterOfOne(t *testing.T) {
	peers := threePeers()[:1]
	withNewConfig(t, peers, func(t *testing.T, h *harness) {
		h.startAll()
		for _, added := range threePeers()[1:] {
			h.useNewConfig(added.ID, peers)
			h.configure(added.ID, func(cfg *cluster.Config) {
				cfg.RaftAddr = added.Addr
			})
			h.start(added.ID)
		}
		h.awaitVoters("n1", "n2", "n3")

		// The first node must not bootstrap a second cluster.
		h.loseDisk("n1")
		h.start("n1")
		if err := h.awaitExit("n1"); !errors.Is(err, cluster.ErrQuarantined) {
			t.Errorf("got %v, want ErrQuarantined", err)
		}
	})
}

func TestNewConfigAdvertisesPeerAddressIfRaftAddrIsOverridden(t *testing.T) {
	peers := threePeers()[:1]
	withNewConfig(t, peers, func(t *testing.T, h *harness) {
		h.configure("n1", func(cfg *cluster.Config) { cfg.RaftAddr = "127.0.0.1:7100" })
		node := h.startAll().leader()
		if node.RaftAddr() != "127.0.0.1:7100" || node.RaftAdvertise() != peers[0].Addr {
			t.Errorf("the node listens on %s and advertises %s", node.RaftAddr(), node.RaftAdvertise())
		}
	})
}

func TestNewConfigCopiesPeers(t *testing.T) {
	peers := threePeers()
	cfg := cluster.NewConfig("n1", "data", peers...)
	peers[0].Addr = "127.0.0.1:9"
	if !slices.Equal(cfg.Peers, threePeers()) {
		t.Errorf("a change to the argument changed Peers to %v", cfg.Peers)
	}
}

func TestEmptyRaftAddrErrorReportsIDMissingFromPeers(t *testing.T) {
	const plain = `invalid raft-addr "": want HOST:PORT`
	for _, c := range []struct {
		name string
		cfg  cluster.Config
		want string
	}{
		{"ID not in peers", cluster.NewConfig("n4", "data", threePeers()...),
			plain + `; the ID "n4" is not in Config.Peers: correct the ID, or set the address of this new member`},
		{"ID in peers", cluster.Config{ID: "n1", DataDir: "data", Peers: threePeers()}, plain},
		{"no peers", cluster.NewConfig("n1", "data"), plain},
	} {
		t.Run(c.name, func(t *testing.T) {
			err := c.cfg.Validate()
			if !errors.Is(err, sema.ErrInvalid) || err.Error() != c.want {
				t.Errorf("got %v, want %s", err, c.want)
			}
		})
	}
}
