//go:build unix

package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
)

// Each program holds a lock of its own while it waits for the lock "job", and prints the token of that grant. It fails
// if it has lost its own lock.
const (
	pythonContender = `import semanode
client = semanode.Client()
with client.lock("held/python"), client.lock("job", owner="python") as job:
    print(job.token)`
	typeScriptContender = `import { Client } from "semanode";
const client = new Client({ owner: "typescript" });
await client.withLock("held/typescript", async ({ signal }) => {
  await client.withLock("job", ({ token }) => console.log(String(token)));
  signal.throwIfAborted();
});`
)

// leaderlessTime is the length of the outage that holders and waiters must survive.
const leaderlessTime = 8 * time.Second

// contender is a client behind the proxy that holds "held/OWNER" and waits for "job".
type contender struct {
	owner string
	wait  func() (token string, err error) // returns once the client has released both locks
}

// proxiedCluster is a cluster of three nodes behind the documented HAProxy.
type proxiedCluster struct {
	*nodes
	t          *testing.T
	proxy      httpEndpoint
	direct     *client.Client // bypasses the proxy
	contenders []contender    // in queue order
}

func startProxiedCluster(t *testing.T) *proxiedCluster {
	t.Helper()
	c, upstreams := startUpstreams(t, 3)
	proxy, _ := startCheckingProxy(t, "haproxy", upstreams)
	return &proxiedCluster{nodes: c, t: t, proxy: proxy, direct: c.client()}
}

// leaderEndpoint bypasses the proxy. It is for the test's own requests, which are not retried.
func (c *proxiedCluster) leaderEndpoint() httpEndpoint {
	c.t.Helper()
	return httpEndpoint{c.t, c.grpc[c.leader(c.direct)]}
}

// enqueue waits until a contender that has just started is the last in the queue.
func (c *proxiedCluster) enqueue(owner string, wait func() (string, error)) {
	c.t.Helper()
	c.contenders = append(c.contenders, contender{owner, wait})
	var owners []string
	for _, contender := range c.contenders {
		owners = append(owners, contender.owner)
	}
	c.leaderEndpoint().awaitQueue("job", owners...)
}

// enqueueGo starts a contender with a new Go client.
func (c *proxiedCluster) enqueueGo(owner string) {
	c.t.Helper()
	ctx := c.t.Context()
	cl := newClient(c.t, c.proxy.addr)
	held, err := cl.Lock(ctx, "held/"+owner, client.LockOptions{Wait: testutil.Timeout})
	must(c.t, err)

	var token uint64
	result := make(chan error, 1)
	var running sync.WaitGroup
	running.Go(func() {
		job, err := cl.Lock(ctx, "job", client.LockOptions{Owner: owner})
		if err != nil {
			result <- err
			return
		}
		token = job.Token()
		result <- cmp.Or(job.Unlock(ctx), context.Cause(held.Context()), held.Unlock(ctx))
	})
	c.t.Cleanup(running.Wait)
	c.enqueue(owner, func() (string, error) {
		err := testutil.Receive(c.t, "the grant to "+owner, result)
		return strconv.FormatUint(token, 10), err
	})
}

// awaitRenewals waits until every contender has renewed its own lock once more.
func (c *proxiedCluster) awaitRenewals() {
	c.t.Helper()
	since := time.Now()
	for _, contender := range c.contenders {
		testutil.Until(c.t, contender.owner+" has renewed its lock", func() bool {
			info, err := c.direct.Get(testContext(c.t), "held/"+contender.owner)
			must(c.t, err)
			return info.UpdatedAt.After(since)
		})
	}
}

// expectGrantsInOrder checks that every contender kept its own lock and its queue position.
func (c *proxiedCluster) expectGrantsInOrder() {
	c.t.Helper()
	var tokens []uint64
	for _, contender := range c.contenders {
		out, err := contender.wait()
		if err != nil {
			c.t.Fatalf("%s failed: %v", contender.owner, err)
		}
		token, err := strconv.ParseUint(strings.TrimSpace(out), 10, 64)
		must(c.t, err)
		tokens = append(tokens, token)
	}
	if !slices.IsSorted(tokens) {
		c.t.Errorf("a waiter lost its position: the tokens in queue order are %v", tokens)
	}
}

// freezeFollower freezes a follower for the rest of the test, and waits until all clients have left it.
func (c *proxiedCluster) freezeFollower() {
	c.t.Helper()
	// These clients hold no lock, so no renewal moves them to another node. HAProxy spreads their streams over the nodes.
	var clients []*client.Client
	for range 2 * len(c.processes) {
		cl := newClient(c.t, c.proxy.addr)
		must(c.t, lockAndUnlock(testContext(c.t), cl, "free", testutil.Timeout))
		clients = append(clients, cl)
	}
	follower := (c.leader(c.direct) + 1) % len(c.processes)
	c.processes[follower].signal(syscall.SIGSTOP)

	// Even a client whose calls all have a short limit must leave the frozen node.
	for i, cl := range clients {
		testutil.Eventually(c.t, "a Go client acquires a free lock", func() error {
			return lockAndUnlock(testContext(c.t), cl, fmt.Sprint("free/", i), time.Second)
		})
	}
	testutil.Eventually(c.t, "no HTTP request goes to the frozen node", c.proxy.readFromEachNode)
}

func lockAndUnlock(ctx context.Context, cl *client.Client, name string, wait time.Duration) error {
	lock, err := cl.Lock(ctx, name, client.LockOptions{Wait: wait})
	if err != nil {
		return err
	}
	return lock.Unlock(ctx)
}

// readFromEachNode sends enough stale reads of the lock "job" to reach every node that HAProxy uses, and returns
// the first failure.
func (e httpEndpoint) readFromEachNode() error {
	for range 12 {
		if err := e.readStale(); err != nil {
			return err
		}
	}
	return nil
}

// readStale sends one stale read of the lock "job". Its time limit detects a frozen node, but a busy machine can also
// exceed it, so use it only to poll.
func (e httpEndpoint) readStale() error {
	ctx, cancel := context.WithTimeout(e.t.Context(), 2*time.Second)
	defer cancel()
	resp, err := e.do(ctx, "/v1/get?name=job&stale", "")
	if err != nil {
		return err
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("got %s", resp.Status)
	}
	return nil
}

// restartInTurn restarts each node as soon as the previous one is ready.
func (c *proxiedCluster) restartInTurn() {
	c.t.Helper()
	for i := range c.processes {
		c.processes[i].stop()
		c.start(i)
		c.processes[i].waitForStdout("is ready")
	}
}

// killMajority kills the leader and a follower, and starts them again after leaderlessTime.
func (c *proxiedCluster) killMajority() {
	c.t.Helper()
	leader := c.leader(c.direct)
	majority := []int{leader, (leader + 1) % len(c.processes)}
	for _, i := range majority {
		c.processes[i].kill()
	}
	time.Sleep(leaderlessTime) // the length of the fault
	// A client that HAProxy rejects backs off, which can cost a holder with a short TTL its lock.
	testutil.Eventually(c.t, "HAProxy forwards to the node without a leader", c.proxy.readFromEachNode)
	for _, i := range majority {
		c.start(i)
	}
	for _, i := range majority {
		c.processes[i].waitForStdout("is ready")
	}
}

// Neither this test nor its cases are parallel, because clients must reconnect and renew in real time.
func TestDocumentedHAProxyKeepsLocksAndQueuePositions(t *testing.T) {
	testutil.Long(t)
	python := cmp.Or(os.Getenv("SEMA_PYTHON"), "python3")
	needPrograms(t, python, "node", "npm", "flock")
	pythonDir := filepath.Join("..", "..", "python")
	typeScriptDir := buildTypeScript(t)

	for name, fault := range map[string]func(*proxiedCluster){
		"frozen node":     (*proxiedCluster).freezeFollower,
		"rolling restart": (*proxiedCluster).restartInTurn,
		"no leader":       (*proxiedCluster).killMajority,
	} {
		t.Run(name, func(t *testing.T) {
			c := startProxiedCluster(t)
			release := c.leaderEndpoint().acquire("job")
			c.enqueue("python", startWaiter(t, c.proxy.addr, pythonDir, python, "-Bc", pythonContender))
			c.enqueue("typescript", startWaiter(t, c.proxy.addr, typeScriptDir, "node", "--input-type=module", "-e", typeScriptContender))
			for i := range 2 * len(c.processes) {
				c.enqueueGo(fmt.Sprint("go", i))
			}

			began := time.Now()
			fault(c)
			t.Logf("the fault took %v", time.Since(began)) // slow restarts can extend an outage beyond the TTL

			c.awaitRenewals()
			c.leaderEndpoint().expect(200, "/v1/release", release)
			c.expectGrantsInOrder()
		})
	}
}

// A node that responds but is not ready, such as one that is cut off, gets no requests while another node is ready.
func TestDocumentedHAProxyAvoidsUnreadyNode(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	unready := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/livez" {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	t.Cleanup(unready.Close)
	addr := unready.Listener.Addr().String()
	upstreams := startUpstream(t)
	httpEndpoint{t, upstreams[1].grpc}.acquire("job")
	upstreams[0] = upstream{grpc: addr, metrics: addr}
	proxy, _ := startCheckingProxy(t, "haproxy", upstreams)

	testutil.Eventually(t, "HAProxy uses only the ready node", proxy.readFromEachNode)
}
