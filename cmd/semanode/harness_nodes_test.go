package main

import (
	"context"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/fewsyncs"
	"github.com/semanode/sema/internal/wire"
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
func (c *nodes) status(cl *client.Client) sema.ClusterStatus {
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

// serveArgs returns the command line of a new single-node cluster. Later flags override earlier ones.
func serveArgs(t testing.TB, flags ...string) []string {
	addr := loopback.FreeAddr()
	return slices.Concat([]string{"serve", "--id", "n1", "--data-dir", dataDir(t), "--raft-addr", addr, "--peers", "n1=" + addr,
		"--grpc-addr", "127.0.0.1:0"}, flags)
}

// startEmbeddedNode starts a single-node cluster in the test process. It is much cheaper than startNodes, and is meant
// for tests of client commands.
func startEmbeddedNode(t testing.TB, changes ...func(*cluster.Config)) *cluster.Node {
	t.Helper()
	testutil.Slow(t)
	addr := loopback.FreeAddr()
	cfg := cluster.Config{ID: "n1", DataDir: dataDir(t), RaftAddr: addr, GRPCAddr: loopback.FreeAddr(),
		Peers: []cluster.Peer{{ID: "n1", Addr: addr}}, LogSegmentSize: 256 << 10}
	fewsyncs.Apply(&cfg.Host)
	for _, change := range changes {
		change(&cfg)
	}
	node, err := cluster.Open(testContext(t), cfg)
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

// localID returns the ID of the node with index i.
func localID(i int) string { return "n" + strconv.Itoa(i+1) }

// leaderOf returns the leader with the highest term, or nil.
func leaderOf(st sema.ClusterStatus) (leader *sema.NodeStatus) {
	for i, n := range st.Nodes {
		if n.Leader && (leader == nil || n.Term > leader.Term) {
			leader = &st.Nodes[i]
		}
	}
	return leader
}

// startDev starts semanode dev on free ports, waits for a leader, and returns the value for --endpoints. Pass --nodes 1
// unless the test needs more, because nodes that share a process can lose their leader on a busy machine.
func startDev(t testing.TB, args ...string) (p *process, endpoints string) {
	t.Helper()
	p = start(t, append([]string{"dev", "--port", "0"}, args...)...)
	return p, awaitDev(t, p)
}

// awaitDev waits until every node of semanode dev reports a leader, and returns the value for --endpoints. The startup
// message is not sufficient, because dev prints it after a timeout even if no node is ready.
func awaitDev(t testing.TB, p *process) (endpoints string) {
	t.Helper()
	p.waitForStdout("semanode list")
	var all []string
	for _, m := range regexp.MustCompile(`(?m)^  n\d  (\S+)$`).FindAllStringSubmatch(p.stdout.String(), -1) {
		all = append(all, m[1])
	}
	for _, addr := range all {
		testutil.Until(t, addr+" reports a leader", func() bool {
			return semanode(t, "status", "--endpoints", addr).code == exitOK
		})
	}
	return strings.Join(all, ",")
}

// stoppedNodeDir returns the data directory of a stopped node n1, with a snapshot and later entries.
func stoppedNodeDir(t *testing.T) string {
	t.Helper()
	testutil.Slow(t)
	dir := filepath.Join(dataDir(t), "n1")
	ctx := testContext(t)
	node, err := cluster.Open(ctx, cluster.Config{ID: "n1", DataDir: dir, RaftAddr: "127.0.0.1:0", Peers: []cluster.Peer{{ID: "n1", Addr: "127.0.0.1:7001"}},
		LogSegmentSize: 256 << 10, SnapshotInterval: 10 * time.Millisecond, SnapshotThreshold: 20, TrailingLogs: 10})
	must(t, err)
	must(t, node.WaitLeader(ctx))
	owner := strings.Repeat("o", sema.MaxOwnerBytes)
	testutil.Until(t, "a snapshot is written", func() bool {
		_, err := node.Acquire(ctx, "a", owner, time.Hour)
		must(t, err)
		must(t, node.Release(ctx, "a"))
		found, err := filepath.Glob(filepath.Join(dir, "snapshots", "*-*-*[0-9]", "state.bin"))
		must(t, err)
		return len(found) > 0
	})
	_, err = node.Acquire(ctx, "a", owner, time.Hour)
	must(t, err)
	must(t, node.Close())
	return dir
}

// serveFake serves a fake node at addr and returns a client for it.
func serveFake(t *testing.T, addr string) (node *fakenode.Node, c *client.Client, endpoint string, stop func()) {
	t.Helper()
	node = new(fakenode.Node)
	endpoint, stop = serveBackend(t, addr, node)
	c, err := client.New(client.Config{Endpoints: []string{endpoint}})
	must(t, err)
	t.Cleanup(func() { must(t, c.Close()) })
	return node, c, endpoint, stop
}

// serveBackend serves a backend at addr until stop is called or the test ends.
func serveBackend(t *testing.T, addr string, backend wire.Backend) (endpoint string, stop func()) {
	t.Helper()
	lis, err := net.Listen("tcp", addr)
	must(t, err)
	server := transport.NewServer(transport.ServerConfig{NodeID: "n1", Backend: backend})
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = server.Serve(lis)
	}()
	stop = func() {
		now, cancel := context.WithCancel(context.Background())
		cancel()
		server.Stop(now)
		<-done
	}
	t.Cleanup(stop)
	return lis.Addr().String(), stop
}
