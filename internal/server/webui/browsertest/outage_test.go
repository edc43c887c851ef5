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

// Either follower may carry the watch of "semanode ui", so the test cuts off one after the other.
func TestCommandLeavesCutOffFollower(t *testing.T) {
	t.Parallel()
	c := configureNodes(t, 3, "")
	var raftPorts []*proxy.Proxy
	var endpoints []string
	for i := range c.cfgs {
		cfg := &c.cfgs[i]
		cfg.RaftAdvertise = cfg.RaftAddr
		cfg.RaftAddr = loopback.FreeAddr()
		port, err := proxy.Listen(cfg.RaftAdvertise, func(ctx context.Context) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", cfg.RaftAddr)
		})
		testutil.Must(t, err)
		t.Cleanup(port.Close)
		raftPorts = append(raftPorts, port)
		endpoints = append(endpoints, cfg.GRPCAddr)
	}
	c.startAll()
	leader := c.leader()
	by := c.client(leader)
	p := open(t, startUI(t, executable(t), strings.Join(endpoints, ","), ""))
	for _, follower := range []int{(leader + 1) % 3, (leader + 2) % 3} {
		token := c.hold(by, "nightly", "alice")
		p.shows(row("nightly"), "alice")
		p.shows("#connection.live", "Live")
		cut := raftPorts[follower].Inject(proxy.Fault{Requests: proxy.Stall, Responses: proxy.Stall})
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
