package cluster_test

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
)

func TestOpenRejectsInvalidSetup(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte("mine"), 0o600); err != nil {
		t.Fatal(err)
	}
	used := newRealHarness(t, 1, nil)
	used.start("n1")
	used.close("n1")

	cases := []struct {
		name    string
		tune    func(*cluster.Config)
		want    string
		invalid bool
	}{
		{"empty ID", func(c *cluster.Config) { c.ID = "" }, "invalid id", true},
		{"no directory", func(c *cluster.Config) { c.DataDir = "" }, "invalid data-dir", true},
		{"duplicate peer", func(c *cluster.Config) { c.Peers = append(c.Peers, c.Peers[0]) }, "unique IDs", true},
		{"peers without this node", func(c *cluster.Config) { c.Peers[0].ID = "n9" }, `includes this node ("n1")`, true},
		{"no peers on first start", func(c *cluster.Config) { c.Peers = nil }, "initial members", true},
		{"address without a port", func(c *cluster.Config) { c.RaftAddr = "localhost" }, "HOST:PORT", true},
		{"Raft address in use", func(c *cluster.Config) { c.RaftAddr = taken.Addr().String() }, "address already in use", false},
		{"gRPC address in use", func(c *cluster.Config) { c.GRPCAddr = taken.Addr().String() }, "address already in use", false},
		{"directory under a file", func(c *cluster.Config) { c.DataDir = filepath.Join(file, "dir") }, "not a directory", false},
		{"directory with foreign files", func(c *cluster.Config) { c.DataDir = filepath.Dir(file) }, "does not belong to a node", false},
		{"another node's directory", func(c *cluster.Config) {
			c.DataDir = used.cfgs["n1"].DataDir
			c.ID = "n2"
			c.Peers[0].ID = "n2"
		}, `belongs to node "n1"`, false},
		{"another cluster's directory", func(c *cluster.Config) { c.DataDir = used.cfgs["n1"].DataDir }, "with the initial members", false},
		{"different cluster name", func(c *cluster.Config) {
			*c = used.cfgs["n1"]
			c.ClusterName = "prod"
		}, `not "prod"`, false},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			cfg := newRealHarness(t, 1, nil).cfgs["n1"]
			c.tune(&cfg)
			node, err := cluster.Open(context.Background(), cfg)
			if err == nil {
				node.Close()
				t.Fatal("Open succeeded")
			}
			extraLines := !c.invalid && strings.Contains(err.Error(), "\n") // Only configuration errors may have several lines.
			if !strings.Contains(err.Error(), c.want) || errors.Is(err, sema.ErrInvalid) != c.invalid || extraLines {
				t.Fatalf("got error %q, want %q with ErrInvalid=%t", err, c.want, c.invalid)
			}
		})
	}
}

func TestOpenRejectsDirectoryInUse(t *testing.T) {
	t.Parallel()
	h := startRealHarness(t, 1, nil)
	cfg := h.cfgs["n1"]
	cfg.RaftAddr = "127.0.0.1:0"
	if node, err := cluster.Open(context.Background(), cfg); err == nil {
		node.Close()
		t.Fatal("a second Open of the directory succeeded")
	} else if !strings.Contains(err.Error(), "in use by another process") {
		t.Fatal(err)
	}
}

func TestOpenRejectsLostLog(t *testing.T) {
	t.Parallel()
	h := startRealHarness(t, 1, nil)
	h.close("n1")
	if err := os.Remove(filepath.Join(h.cfgs["n1"].DataDir, "raft.db")); err != nil {
		t.Fatal(err)
	}
	if node, err := cluster.Open(context.Background(), h.cfgs["n1"]); err == nil {
		node.Close()
		t.Fatal("Open succeeded although the votes are lost")
	} else if !strings.Contains(err.Error(), "lost its log") {
		t.Fatal(err)
	}
}

func TestRestartNeedsNoPeers(t *testing.T) {
	t.Parallel()
	h := startRealHarness(t, 1, nil)
	h.close("n1")
	cfg := h.cfgs["n1"]
	cfg.Peers = nil
	h.cfgs["n1"] = cfg
	h.start("n1")
	h.leader()
	founding, err := cluster.ReadFounding(cfg.DataDir)
	if err != nil || founding.NodeID != "n1" || len(founding.Peers) != 1 {
		t.Fatalf("%+v, %v", founding, err)
	}
}

func TestCloseLeaksNoGoroutines(t *testing.T) {
	before := goleak.IgnoreCurrent()
	t.Run("nodes", func(t *testing.T) {
		h := startRealHarness(t, 3, nil)
		acquire(t, h.client(), "a", "alice", sema.MinTimeout)
	})
	goleak.VerifyNone(t, before)
}

// It is not parallel, because the working directory belongs to the process.
func TestNodeKeepsItsDirectoryAfterChdir(t *testing.T) {
	home, elsewhere := t.TempDir(), t.TempDir()
	t.Chdir(home)
	inVirtualTime(t, func(t *testing.T) {
		h := startDiskHarness(t, 1, func(cfg *cluster.Config) {
			snapshotsOnRequest(cfg)
			cfg.DataDir = "data"
		})
		held := acquire(t, h.leader(), "held", "alice", time.Hour)
		testutil.Must(t, os.Chdir(elsewhere))
		h.compactAfterWrites()
		h.close("n1")
		if strays, err := os.ReadDir(elsewhere); err != nil || len(strays) > 0 {
			t.Errorf("the new working directory contains %v (error %v), want nothing", strays, err)
		}
		testutil.Must(t, os.Chdir(home))
		h.start("n1")
		if got := acquire(t, h.leader(), "held", "bob", time.Minute); got.Token != held.Token {
			t.Errorf("the lock was lost: %+v", got)
		}
	})
}
