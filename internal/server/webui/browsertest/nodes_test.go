package browsertest_test

import (
	"context"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/lib/network/loopback"
)

// nodes is an in-process cluster whose nodes serve the web UI.
type nodes struct {
	*testing.T
	cfgs []cluster.Config
	all  []*cluster.Node
}

// startNodes starts n nodes and waits for a leader.
func startNodes(t *testing.T, n int, accessFile string) nodes {
	t.Helper()
	c := configureNodes(t, n, accessFile)
	c.startAll()
	return c
}

// configureNodes returns n nodes that do not run yet.
func configureNodes(t *testing.T, n int, accessFile string) nodes {
	c := nodes{T: t, all: make([]*cluster.Node, n)}
	dir := t.TempDir()
	var peers []cluster.Peer
	for i := range n {
		peers = append(peers, cluster.Peer{ID: "n" + strconv.Itoa(i+1), Addr: loopback.FreeAddr()})
	}
	for _, peer := range peers {
		c.cfgs = append(c.cfgs, cluster.Config{ID: peer.ID, DataDir: filepath.Join(dir, peer.ID), RaftAddr: peer.Addr,
			GRPCAddr: loopback.FreeAddr(), Peers: peers, Page: true, AccessFile: accessFile,
			ElectionTimeout: time.Second}) // long, so that a busy machine does not cause elections
	}
	return c
}

// startAll starts all nodes and waits for a leader.
func (c nodes) startAll() {
	c.Helper()
	for i := range c.all {
		c.start(i)
	}
	ctx, cancel := context.WithTimeout(c.Context(), patience)
	defer cancel()
	if err := c.all[0].WaitLeader(ctx); err != nil {
		c.Fatal(err)
	}
}

// start starts a node that does not run.
func (c nodes) start(i int) {
	c.Helper()
	node, err := cluster.Open(c.Context(), c.cfgs[i])
	if err != nil {
		c.Fatal(err)
	}
	c.Cleanup(func() { _ = node.Close() }) // fails for a node that was killed
	c.all[i] = node
}

// leader waits for a leader and returns its index.
func (c nodes) leader() int {
	c.Helper()
	for late := time.After(patience); ; {
		if i := slices.IndexFunc(c.all, (*cluster.Node).IsLeader); i >= 0 {
			return i
		}
		select {
		case <-late:
			c.Fatal("no leader was elected")
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// url returns the address of a node's web UI.
func (c nodes) url(i int) string { return "http://" + c.all[i].GRPCAddr() + "/" }

// client returns a client of node i, which plays the role of another program.
func (c nodes) client(i int) *client.Client {
	made := c.all[i].Client()
	c.Cleanup(func() { _ = made.Close() })
	return made
}

// hold waits for a lock, acquires it with a TTL of one hour, and returns the token.
func (c nodes) hold(by *client.Client, name, owner string) uint64 {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), patience)
	defer cancel()
	info, err := by.AcquireWait(ctx, name, owner, time.Hour, nil)
	if err != nil {
		c.Fatalf("acquire %s: %v", name, err)
	}
	return info.Token
}

// holdMany acquires n locks, named by name.
func (c nodes) holdMany(by *client.Client, n int, name func(i int) string) {
	c.Helper()
	var working sync.WaitGroup
	todo := make(chan int)
	for range 256 {
		working.Go(func() {
			for i := range todo {
				if _, err := by.Acquire(c.Context(), name(i), "worker", time.Hour); err != nil {
					c.Errorf("acquire %s: %v", name(i), err)
				}
			}
		})
	}
	for i := range n {
		todo <- i
	}
	close(todo)
	working.Wait()
}

// A node that cannot see the cluster must not report an outage.
func TestNodeWithoutCluster(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 3, "")
	lost := (c.leader() + 1) % 3
	c.all[lost].Kill()
	c.cfgs[lost].DataDir = t.TempDir()
	c.start(lost)
	p := open(t, c.url(lost))
	p.shows("#notices", "This node ("+c.cfgs[lost].ID+") belongs to no cluster")
	p.until(`!document.getElementById('notices').textContent.includes('The cluster has no leader')`)
}

func TestNodesShowVersionsAndMissingMajority(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 3, "")
	p := open(t, c.url(0))
	p.press("#cluster summary")
	p.shows("#nodes", "version ", "supports level "+strconv.Itoa(fsm.Level))
	p.shows("#nodes-title", "feature level "+strconv.Itoa(fsm.Level))
	c.all[1].Kill()
	c.all[2].Kill()
	p.shows("#notices", "no majority among the reachable nodes (n1)")
}

// The indicator is red during an outage and green afterwards, on a node and through "semanode ui".
func TestIndicatorFollowsMajority(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 3, "")
	survivor := c.leader()
	direct := open(t, c.url(survivor))
	proxied := open(t, startUI(t, executable(t), c.all[survivor].GRPCAddr(), ""))
	expect := func(indicator, text string) {
		t.Helper()
		direct.shows(indicator, text)
		proxied.shows(indicator, text)
	}
	expect("#connection.live", "Live")
	c.all[(survivor+1)%3].Kill()
	c.all[(survivor+2)%3].Kill()
	expect("#connection.lost", "No majority")
	c.start((survivor + 1) % 3)
	expect("#connection.live", "Live")

	c.all[(survivor+1)%3].Kill()
	c.all[survivor].Kill()
	direct.shows("#connection.lost", "Disconnected")
	proxied.shows("#connection.lost", "Status unknown")
}

func TestPageOpenedInAnOutageReportsIt(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 3, "")
	survivor := c.leader()
	c.hold(c.client(survivor), "nightly", "alice")
	ui := startUI(t, executable(t), c.all[survivor].GRPCAddr(), "")
	c.all[(survivor+1)%3].Kill()
	c.all[(survivor+2)%3].Kill()
	tabs := []tab{open(t, c.url(survivor)), open(t, ui)}
	for _, p := range tabs {
		p.shows("#count", "The locks are unknown during this outage.")
		p.shows("#connection.lost", "No majority")
	}

	c.start((survivor + 1) % 3)
	for _, p := range tabs {
		p.shows("#semaphores", "nightly", "alice")
		p.shows("#connection.live", "Live")
	}
}

// "semanode ui" keeps the stream open when it loses its node, and sends an empty restart.
func TestEmptyRestartEndsLiveUpdates(t *testing.T) {
	t.Parallel()
	events := make(chan object, 1)
	p := open(t, scene{status: incident().status, intercept: watchOf(events)}.serve(t))
	events <- object{"restart": true, "synced": true}
	p.shows("#connection", "Live")
	events <- object{"restart": true}
	p.shows("#connection", "Polling")
}

func TestIndicatorIsRedDuringElection(t *testing.T) {
	t.Parallel()
	s := scene{status: object{"nodes": []object{{"id": "n1", "state": "candidate"}, {"id": "n2", "state": "follower"}}}}
	p := open(t, s.serve(t))
	p.shows("#count", "No locks are held.")
	p.shows("#connection.lost", "No leader")
}
