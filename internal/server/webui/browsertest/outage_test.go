package browsertest_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testkit/proxy"
	"github.com/semanode/sema/internal/testutil"
)

// stall is the fault of a partition or a frozen process.
var stall = proxy.Fault{Requests: proxy.Stall, Responses: proxy.Stall}

// startProxy forwards the connections of one address to another.
func startProxy(t *testing.T, from, to string) *proxy.Proxy {
	t.Helper()
	port, err := proxy.Listen(from, func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "tcp", to) })
	testutil.Must(t, err)
	t.Cleanup(port.Close)
	return port
}

// startNodesBehindProxies starts three nodes, and returns the proxies of their Raft ports.
func startNodesBehindProxies(t *testing.T) (c nodes, raftPorts []*proxy.Proxy) {
	t.Helper()
	c = configureNodes(t, 3, "")
	for i := range c.cfgs {
		cfg := &c.cfgs[i]
		cfg.RaftAdvertise = cfg.RaftAddr
		cfg.RaftAddr = loopback.FreeAddr()
		raftPorts = append(raftPorts, startProxy(t, cfg.RaftAdvertise, cfg.RaftAddr))
	}
	c.startAll()
	return c, raftPorts
}

func TestPartitionOfServingNodeIsReported(t *testing.T) {
	t.Parallel()
	c, raftPorts := startNodesBehindProxies(t)
	leader := c.leader()
	follower := (leader + 1) % 3
	by := c.client(leader)
	token := c.hold(by, "nightly", "alice")
	p := open(t, c.url(follower))
	p.shows("#connection.live", "Live")
	p.hasTotals("1 0 0 0")
	p.until(`!new MutationObserver(() => {
		window.contradicted ||= connection.className === 'lost' && health.textContent === 'Cluster healthy';
	}).observe(document.body, {childList: true, subtree: true})`)

	cut := raftPorts[follower].Inject(stall)
	c.release(by, "nightly", token)
	c.hold(by, "nightly", "bob")
	p.shows("#connection.lost", "Leader unreachable")
	p.shows("#notices", "This node cannot reach the leader")
	p.hasTotals("? ? ? ?")

	cut.Heal()
	p.shows("#connection.live", "Live")
	p.shows("#health", "Cluster healthy")
	p.shows(row("nightly"), "bob")
	p.hasTotals("1 0 0 0")
	p.until(`!window.contradicted`)
}

// Each endpoint is a proxy of the same node, so that they can freeze one after the other.
func TestCommandExplainsFrozenNodes(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	c.hold(c.client(0), "nightly", "alice")
	endpoints := []string{loopback.FreeAddr(), loopback.FreeAddr()}
	first := startProxy(t, endpoints[0], c.all[0].GRPCAddr())
	second := startProxy(t, endpoints[1], c.all[0].GRPCAddr())
	p := open(t, startUI(t, executable(t), strings.Join(endpoints, ","), ""))
	p.press(row("nightly") + " button")

	first.Inject(stall)
	p.shows("#notices", "“semanode ui” cannot query "+endpoints[0]+". The node does not respond.")

	second.Inject(stall)
	p.press(details("nightly") + " .danger")
	p.press("#release-confirm")
	p.shows("#release", "Try again")
	for _, raw := range []string{"127.0.0.1", "deadline", "desc ="} {
		p.lacks(raw)
	}
}

// Either follower may carry the watch of "semanode ui", so the test cuts off one after the other.
func TestCommandLeavesCutOffFollower(t *testing.T) {
	t.Parallel()
	c, raftPorts := startNodesBehindProxies(t)
	var endpoints []string
	for _, cfg := range c.cfgs {
		endpoints = append(endpoints, cfg.GRPCAddr)
	}
	leader := c.leader()
	by := c.client(leader)
	p := open(t, startUI(t, executable(t), strings.Join(endpoints, ","), ""))
	for _, follower := range []int{(leader + 1) % 3, (leader + 2) % 3} {
		token := c.hold(by, "nightly", "alice")
		p.shows(row("nightly"), "alice")
		p.shows("#connection.live", "Live")
		cut := raftPorts[follower].Inject(stall)
		c.release(by, "nightly", token)
		p.shows("#count", "No locks are held.")
		testutil.Until(t, "the cut has stalled a message", func() bool { return cut.Hits() > 0 })
		cut.Heal()
	}
}

// The node that is unreachable from here may well be serving other clients.
func TestUnreachableLeaderIsNotReportedAsAbsent(t *testing.T) {
	t.Parallel()
	nodes := []object{{"id": "n1", "state": "candidate"}, {"id": "n2", "state": "follower"},
		{"id": "n3", "state": "unreachable", "error": "context deadline exceeded"}}
	p := open(t, scene{status: object{"clusterId": "1", "nodes": nodes}}.serve(t))
	p.shows("#notices", "This node cannot reach the leader")
	p.shows("#connection.lost", "Leader unreachable")
	p.lacks("no leader")
}

// explainsOnce waits for a single notice with these texts, and checks that nothing else looks current or shows raw errors.
func (p tab) explainsOnce(texts ...string) {
	p.Helper()
	p.shows("#notices", texts...)
	p.shows("#connection.lost", "Status unknown")
	p.shows("#partial", "last known state")
	p.shows(".stale "+`[data-key="row nightly"]`, "alice", "last renewal unknown")
	p.hasTotals("? ? ? ?")
	p.until(`document.getElementById('notices').children.length === 1`)
	for _, text := range []string{"up to date", "leader", "59 min", "deadlocks.", "Cannot check"} {
		p.lacks(text)
	}
}

func TestRevokedTokenIsExplainedOnce(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "access.yaml")
	allow := func(token access.Token) {
		rules := `{identities: [{name: operator, tokens: ["%s"]}], rules: [{who: [operator], names: [""], rights: [read]}]}`
		testutil.Must(t, os.WriteFile(file, fmt.Appendf(nil, rules, token.Hash()), 0o600))
	}
	token := access.NewToken()
	allow(token)
	c := startNodes(t, 1, file)
	c.hold(c.client(0), "nightly", "alice")
	p := open(t, startUI(t, executable(t), c.all[0].GRPCAddr(), token))
	p.press("#cluster summary")
	p.shows("#nodes", "leader", "up to date")
	p.shows(row("nightly"), "59 min")

	allow(access.NewToken())
	p.explainsOnce("rejects the credentials", "Restart it with a valid")
}

func TestStoppedClusterIsExplainedOnce(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	c.hold(c.client(0), "nightly", "alice")
	endpoint := c.all[0].GRPCAddr()
	p := open(t, startUI(t, executable(t), endpoint, ""))
	p.press("#cluster summary")
	p.shows("#nodes", "leader", "up to date")
	p.shows(row("nightly"), "59 min")

	c.all[0].Kill()
	p.shows("#node-errors", endpoint)
	p.press("#cluster summary")
	p.explainsOnce("cannot reach any node", "Check that the nodes are running")
	p.lacks(endpoint)
}

func TestFrozenNodeIsDoubtedWithinFiveSeconds(t *testing.T) {
	t.Parallel()
	s := scene{status: incident().status, semaphores: cannedLocks(cannedHolder("alice", time.Hour), "nightly")}
	p := open(t, s.serve(t), useVirtualTime)
	p.shows("#connection.live", "Live")
	// The node freezes at the worst time, just after a status request.
	p.until(`window.fetch = ((fetch) => (url, options) => {
		if (url === 'v1/status') {
			stopAt = performance.now() + 5000;
			window.fetch = () => new Promise(() => {});
		}
		return fetch(url, options);
	})(fetch)`)
	p.shows("#connection.lost", "Status unknown")
	p.shows("#notices", "has not responded")
	p.hasTotals("? ? ? ?")
}
