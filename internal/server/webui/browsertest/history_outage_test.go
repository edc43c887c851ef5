package browsertest_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testutil"
)

// queryViews has the element with the results of each view that searches the history.
var queryViews = map[string]string{"history": "#records", "contention": "#ranking"}

func TestQueryViewsShowHealth(t *testing.T) {
	t.Parallel()
	address := incident().serve(t)
	for view := range queryViews {
		p := open(t, address+"?view="+view)
		p.shows("#cluster:not([hidden]) summary", "Cluster healthy", "leader n1")
		p.shows("#connection.live", "Connected") // the results are not live
	}
}

func TestHistoryReloadsAfterOutage(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 3, "")
	survivor := c.leader()
	by := c.client(survivor)
	token := c.hold(by, "nightly", "alice")
	c.all[(survivor+1)%3].Kill()
	c.all[(survivor+2)%3].Kill()
	history := open(t, c.url(survivor)+"?view=history")
	// Another host name has its own six connections, of which an outage occupies several.
	contention := open(t, strings.Replace(c.url(survivor), "127.0.0.1", proxyHost, 1)+"?view=contention&by=held")
	for _, p := range []tab{history, contention} {
		p.shows("#coverage", "This node cannot reach a leader.")
	}
	history.shows("#records", "alice", "still held")
	history.fill("#query [name=owner]", "half-typed")

	// The lock ends before the tab learns of the recovery.
	history.until(hideTab + ` ?? true`)
	c.start((survivor + 1) % 3)
	c.leader()
	c.release(by, "nightly", token)
	history.until(`setHidden(false) ?? true`)
	history.shows("#records", "alice", "released")
	history.lacks("cannot reach a leader")
	history.until(`document.querySelector('#query [name=owner]').value === 'half-typed'`)
	contention.until(`document.getElementById('stale').hidden`)
	contention.shows("#ranking", "nightly")
}

// hasOnlyNotice waits until the only notice on the page is that of the cluster, and has this text.
func (p tab) hasOnlyNotice(text string) {
	p.Helper()
	p.shows("#notices", text)
	p.shows("#query-status", "The history is unknown")
	p.until(`[...document.querySelectorAll('.notice')].filter((notice) => notice.checkVisibility()).length === 1`)
}

func TestHistoryExplainsStoppedCluster(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	c.hold(c.client(0), "nightly", "alice")
	endpoint := c.all[0].GRPCAddr()
	address := startUI(t, executable(t), endpoint, "")
	c.all[0].Kill()
	p := open(t, address)
	// The query fails once the request for the leader's history has timed out, or that for any node's has failed too.
	p.until(`window.fetch = ((fetch) => (url, options) => fetch(url, options).finally(() => {
		if (url.startsWith('v1/history')) {
			window.failed = true;
			window.gaveUp = options.signal.aborted || url.includes('stale=true');
		}
	}))(fetch)`)
	p.press("#to-history")
	p.until(`window.failed`)
	p.until(`window.gaveUp`)
	p.hasOnlyNotice("cannot reach any node")
	p.lacks(endpoint)

	c.start(0)
	p.shows("#records", "nightly", "alice")
}

func TestQueryViewsDoNotWaitForAFrozenCluster(t *testing.T) {
	t.Parallel()
	address := incident().serve(t)
	for view := range queryViews {
		p := open(t, address)
		p.shows("#connection", "Live")
		p.until(`window.fetch = () => new Promise(() => {})`)
		p.press("#to-" + view)
		p.hasOnlyNotice("has not responded")
		p.lacks("Loading…")
	}
}

func TestHistoryExplainsRevokedToken(t *testing.T) {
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
	first := open(t, startUI(t, executable(t), c.all[0].GRPCAddr(), token))
	first.shows(row("nightly"), "alice")
	allow(access.NewToken())
	first.shows("#notices", "rejects the credentials")

	first.press("#to-contention")
	second := open(t, first.href("#to-history"))
	for _, p := range []tab{first, second} {
		p.shows("#query-status", "The history is unknown.")
		p.hasOnlyNotice("rejects the credentials")
	}

	allow(token)
	second.shows("#records", "nightly", "alice")
}

// A query that fails on a healthy cluster may be too expensive, so only the user repeats it.
func TestFailedQueryIsNotRepeatedOnHealthyCluster(t *testing.T) {
	t.Parallel()
	var queries atomic.Int32
	s := incident()
	s.intercept = func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path != "/v1/history" {
			return false
		}
		queries.Add(1)
		http.Error(w, `{"error": {"code": "OVERLOADED", "message": "too many queries"}}`, http.StatusServiceUnavailable)
		return true
	}
	p := open(t, s.serve(t), useVirtualTime)
	p.shows("#cluster", "Cluster healthy")
	p.press("#to-history")
	p.shows("#query-status.notice", "too many queries")
	p.waitVirtualSeconds(10)
	if got := queries.Load(); got != 1 {
		t.Errorf("got %d queries, want 1", got)
	}
}
