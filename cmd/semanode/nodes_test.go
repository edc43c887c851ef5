package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/network/loopback"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/transport"
)

// nodes is a cluster in which each node is a process of semanode serve.
type nodes struct {
	t         testing.TB
	dir       string
	raft      []string // addresses
	grpc      []string
	metrics   []string // nil without metrics
	more      []string // additional flags
	processes []*process
}

// startNodes starts n nodes and waits until all are ready.
func startNodes(t testing.TB, n int, more ...string) *nodes {
	t.Helper()
	c := newNodes(t, n, more...)
	c.startAll()
	return c
}

// newNodes returns n nodes that are not started yet.
func newNodes(t testing.TB, n int, more ...string) *nodes {
	c := &nodes{t: t, dir: dataDir(t), more: more, processes: make([]*process, n)}
	for range n {
		c.raft = append(c.raft, loopback.FreeAddr())
		c.grpc = append(c.grpc, loopback.FreeAddr())
	}
	return c
}

func (c *nodes) startAll() {
	c.t.Helper()
	for i := range c.processes {
		c.start(i)
	}
	for _, p := range c.processes {
		p.waitForStdout("is ready")
	}
}

// start starts node i, which must not be running.
func (c *nodes) start(i int) {
	c.t.Helper()
	c.processes[i] = start(c.t, append(c.args(i), c.more...)...)
}

// args returns the command line of node i.
func (c *nodes) args(i int) []string {
	args := []string{"serve", "--id", localID(i), "--data-dir", filepath.Join(c.dir, localID(i)), "--peers", c.peers(),
		"--raft-addr", c.raft[i], "--grpc-addr", c.grpc[i], "--log-level", "error"}
	if c.metrics != nil {
		args = append(args, "--metrics-addr", c.metrics[i])
	}
	return args
}

func (c *nodes) peers() string {
	peers := make([]string, len(c.raft))
	for i, addr := range c.raft {
		peers[i] = localID(i) + "=" + addr
	}
	return strings.Join(peers, ",")
}

// endpoints returns the value for --endpoints.
func (c *nodes) endpoints() string { return strings.Join(c.grpc, ",") }

// client returns a client that knows all nodes.
func (c *nodes) client() *client.Client {
	c.t.Helper()
	return newClient(c.t, c.grpc...)
}

// status returns the cluster status from the first node that responds.
func (c *nodes) status(cl *client.Client) transport.ClusterStatus {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), testutil.Timeout)
	defer cancel()
	st, err := cl.Status(ctx)
	if err != nil {
		c.t.Fatal(err)
	}
	return st
}

// leader waits for a leader and returns its index.
func (c *nodes) leader(cl *client.Client) (leader int) {
	c.t.Helper()
	testutil.Until(c.t, "there is a leader", func() bool {
		n := leaderOf(c.status(cl))
		if n == nil {
			return false
		}
		for leader = range c.processes {
			if localID(leader) == n.ID {
				return true
			}
		}
		return false
	})
	return leader
}

// waitCaughtUp waits until every node has applied the leader's commit index.
func (c *nodes) waitCaughtUp(cl *client.Client) {
	c.t.Helper()
	testutil.Until(c.t, "all nodes have applied what is committed", func() bool {
		st := c.status(cl)
		leader := leaderOf(st)
		if leader == nil {
			return false
		}
		for _, n := range st.Nodes {
			if n.Err != "" || n.AppliedIndex < leader.CommitIndex {
				return false
			}
		}
		return true
	})
}

// killAll kills all nodes at the same time and waits for them to exit.
func (c *nodes) killAll() {
	c.t.Helper()
	for _, p := range c.processes {
		p.signal(syscall.SIGKILL)
	}
	for _, p := range c.processes {
		<-p.done
	}
}

// testContext returns a context that keeps a call from hanging the test.
func testContext(t testing.TB) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	t.Cleanup(cancel)
	return ctx
}

// dataDir returns a temporary directory for the data of nodes. If possible it is in memory, where fsync is free: these
// tests kill processes but never cut the power. Programs may not be executable there. Benchmarks get a real disk.
func dataDir(t testing.TB) string {
	t.Helper()
	parent := memoryDir()
	if parent == "" || benchmarking() {
		return t.TempDir()
	}
	dir, err := os.MkdirTemp(parent, "semanode-test-")
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// serveArgs returns the command line of a new single-node cluster. Later flags override earlier ones.
func serveArgs(t testing.TB, flags ...string) []string {
	addr := loopback.FreeAddr()
	return slices.Concat([]string{"serve", "--id", "n1", "--data-dir", dataDir(t), "--raft-addr", addr, "--peers", "n1=" + addr,
		"--grpc-addr", "127.0.0.1:0"}, flags)
}

// startEmbeddedNode starts a single-node cluster in the test process. It is much cheaper than startNodes, and is meant
// for tests of client commands.
func startEmbeddedNode(t testing.TB) *cluster.Node {
	t.Helper()
	testutil.Slow(t)
	addr := loopback.FreeAddr()
	node, err := cluster.Open(testContext(t), cluster.Config{ID: "n1", DataDir: dataDir(t), RaftAddr: addr, GRPCAddr: loopback.FreeAddr(),
		Peers: []cluster.Peer{{ID: "n1", Addr: addr}}, LogSegmentSize: 256 << 10})
	must(t, err)
	t.Cleanup(func() { node.Close() })
	must(t, node.WaitReady(testContext(t)))
	return node
}

// newClient returns a client that is closed at the end of the test.
func newClient(t testing.TB, endpoints ...string) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{Endpoints: endpoints})
	must(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}
