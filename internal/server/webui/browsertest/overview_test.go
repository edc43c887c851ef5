package browsertest_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testutil"
)

// totals evaluates to the totals of held, waiting, expired and deadlocks, separated by spaces.
const totals = `[...document.querySelectorAll('#totals strong')].map((e) => e.textContent).join(' ')`

// hasTotals waits until the page has exactly these [totals].
func (p tab) hasTotals(want string) {
	p.Helper()
	p.until(fmt.Sprintf(`%s === %q`, totals, want))
}

// deny responds as a node does to an identity that lacks a permission.
func deny(w http.ResponseWriter) {
	http.Error(w, `{"error": {"code": "DENIED", "message": "permission denied"}}`, http.StatusForbidden)
}

func TestHealthReportsWarnings(t *testing.T) {
	t.Parallel()
	leader := object{"id": "n1", "leader": true}
	full := object{"id": "n2", "room": object{"diskFreeBytes": 1, "diskNeededBytes": 2}}
	p := open(t, scene{status: object{"nodes": []object{leader, full}}}.serve(t))
	p.shows("#cluster.warn summary", "Cluster needs attention", "n2: disk full", "2 of 2 nodes up")

	const warning = "the certificate of n1 expires soon"
	p.navigate(scene{status: object{"nodes": []object{leader}, "warnings": []string{warning}}}.serve(t))
	p.shows("#cluster.warn summary", "Cluster needs attention", "1 warning")
	p.shows("#notices", warning)
}

func TestCountsAreUnknownDuringOutage(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 3, "")
	survivor := c.leader()
	c.holdMany(c.client(survivor), 12, func(i int) string { return fmt.Sprint("job/", i) })
	p := open(t, c.url(survivor))
	p.hasTotals("12 0 0 0")

	c.all[(survivor+1)%3].Kill()
	c.all[(survivor+2)%3].Kill()
	p.shows("#cluster.bad", "No majority")
	p.hasTotals("? ? ? ?")
	p.shows(group("job/"), "12? locks")
	p.shows(group("job/")+" .shares", "12?")
	p.shows("#count", "Last known state: 12 locks.")

	c.start((survivor + 1) % 3)
	p.hasTotals("12 0 0 0")
	p.shows(group("job/"), "12 locks")
}

// A node whose Raft port is blocked still gets the status of the others, and its watch stays open for a few seconds.
func TestCountsAreUnknownOnACutOffNode(t *testing.T) {
	t.Parallel()
	var cutOff atomic.Bool
	s := scene{status: incident().status, semaphores: cannedLocks(cannedHolder("alice", time.Hour), "nightly")}
	s.intercept = func(w http.ResponseWriter, r *http.Request) bool {
		needsLeader := r.URL.Path == "/v1/deadlocks" || r.URL.Path == "/v1/list"
		if !needsLeader || !cutOff.Load() {
			return false
		}
		http.Error(w, `{"error": {"code": "NOT_LEADER", "message": "no leader is known"}}`, http.StatusServiceUnavailable)
		return true
	}
	p := open(t, s.serve(t))
	p.hasTotals("1 0 0 0")
	p.shows("#connection", "Live")

	cutOff.Store(true)
	p.hasTotals("? ? ? ?")
	p.shows("#connection.lost", "Leader unreachable")
	p.shows("#notices", "cannot reach the leader")
	p.lacks("Cluster healthy")

	cutOff.Store(false)
	p.hasTotals("1 0 0 0")
	p.shows("#connection", "Live")
}

// The holders that a response omits may have expired.
func TestUnlistedHoldersMakeLowerBounds(t *testing.T) {
	t.Parallel()
	locks := cannedLocks(cannedHolder("alice", time.Hour), numbered("pool/%d", 10)...)
	locks[0]["holding"] = 150
	p := open(t, scene{status: incident().status, semaphores: locks}.serve(t))
	p.hasTotals("10 0 0+ 0")
	p.shows(group("pool/"), "10 locks", "10+", "0+ expired")
}

// A route that fails leaves only the counts unknown that depend on it.
func TestDeniedRoutesMarkTheirCounts(t *testing.T) {
	t.Parallel()
	var denied atomic.Value
	denied.Store("/v1/deadlocks")
	s := scene{status: incident().status, semaphores: slices.Concat(
		cannedLocks(cannedHolder("alice", time.Second), numbered("job/%d", 10)...),
		cannedLocks(cannedHolder("bob", time.Second), "nightly"))}
	s.intercept = func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path != denied.Load() {
			return false
		}
		deny(w)
		return true
	}
	p := open(t, s.serve(t))
	p.hasTotals("11 0 0 ?")
	p.shows("#deadlocks-state", "Cannot check for deadlocks: permission denied")

	denied.Store("/v1/list")
	p.hasTotals("11? 0 0+ 0")
	p.shows(group("job/"), "10 locks", "10?", "0+ expired")
	p.shows(row("nightly"), "last renewal unknown")
	p.shows("#marks", "lower bound")

	denied.Store("/v1/status")
	p.shows("#cluster.bad", "Status unknown")
	p.hasTotals("? ? ? ?")

	denied.Store("")
	p.hasTotals("11 0 0 0")
}

// A denied prefix or a redacted name reveals that the identity may read only some names.
func TestRestrictedIdentityIsReported(t *testing.T) {
	t.Parallel()
	token := access.NewToken()
	file := filepath.Join(t.TempDir(), "access.yaml")
	testutil.Must(t, os.WriteFile(file, []byte(`
identities: [{name: team, tokens: ["`+token.Hash().String()+`"]}]
rules: [{who: [team], names: ["team/"], rights: [read]}]
`), 0o600))
	c := startNodes(t, 1, file)
	by := c.client(0)
	c.hold(by, "team/a", "alice")
	c.hold(by, "secret/a", "bob")
	const restricted = `document.getElementById('restricted').checkVisibility()`
	p := open(t, startUI(t, executable(t), c.all[0].GRPCAddr(), token))
	p.hasTotals("1 0 0 0")
	p.until("!" + restricted)
	home := p.location()

	p.fill("#prefix", "secret/")
	p.shows("#notices", "permission denied")
	p.until(restricted)
	p.hasTotals("? ? ? 0")

	p.navigate(home)
	p.hasTotals("1 0 0 0")
	also := sema.NewParts(sema.Part{Name: "secret/b"})
	_, err := by.WithTerms(sema.Terms{Also: also}).Acquire(t.Context(), "team/b", "carol", time.Hour)
	testutil.Must(t, err)
	p.until(restricted)
}

func TestPageExplainsMarksAndColors(t *testing.T) {
	t.Parallel()
	p := open(t, incident().serve(t))
	p.press("#key summary")
	p.shows("#key", "300+", "lower bound", "12?", "last known value", "Green", "Amber", "Red", "Gray")
}

func TestViewsShareClockFormat(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	info, err := c.client(0).Acquire(t.Context(), "nightly", "alice", time.Hour)
	testutil.Must(t, err)
	granted := info.CreatedAt.UTC().Format(time.DateTime)
	p := open(t, c.url(0), timeZone("UTC"))
	p.press(row("nightly") + " button")
	p.shows(details("nightly"), "since "+granted)
	p.press("#to-history")
	p.until(`/^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d$/.test(document.querySelector('#records .when')?.textContent)`)
}

func TestOutageBeginsWithTheHealthLine(t *testing.T) {
	t.Parallel()
	const rawError = "n1 cannot reach n2: connection error: i/o timeout"
	nodes := []object{{"id": "n1", "commitIndex": 8, "appliedIndex": 7}, {"id": "n2", "commitIndex": 8, "appliedIndex": 6}}
	url := scene{status: object{"nodes": nodes, "warnings": []string{rawError}}}.serve(t)
	for _, view := range []string{"", "?view=history"} {
		p := open(t, url+view)
		p.shows("#cluster.bad summary", "No leader", "n1: 1 entry behind", "n2: 2 entries behind", "1 warning")
		p.shows("#notices", "The cluster has no leader")
		p.until(`document.getElementById('cluster').offsetTop < document.getElementById('notices').offsetTop`)
		if strings.Contains(p.text(), rawError) {
			t.Errorf("the error is visible before a click:\n%s", p.text())
		}
		p.press("#cluster > summary")
		p.shows("#cluster", rawError)
	}
}

func TestCountsOfExpiredLocksLeadToThem(t *testing.T) {
	t.Parallel()
	expired := cannedHolder("crashed", -time.Minute)
	url := scene{status: incident().status, semaphores: slices.Concat(
		cannedLocks(cannedHolder("alice", time.Hour), numbered("job/%d", 300)...),
		cannedLocks(expired, "job/z", "tenant-z"))}.serve(t)
	const firstRows = `[...document.querySelectorAll('#semaphores tr')].slice(0, 3).map((row) => row.dataset.key).join()`

	p := open(t, url)
	p.shows("#totals .overdue", "2 expired")
	p.press("#to-expired[href]")
	p.until(firstRows + ` === 'row job/z,row tenant-z,row job/0'`)

	p.navigate(url)
	p.press(group("job/") + " a.overdue[href]")
	p.until(firstRows + ` === 'row job/z,row job/0,row job/1'`)

	p.navigate(url + "?prefix=job/1")
	p.hasTotals("111 0 0 0")
	p.until(`!document.getElementById('to-expired').hasAttribute('href')`)
}

func TestOverviewShowsTheOwnerOfAWorkersProgram(t *testing.T) {
	t.Parallel()
	const suffix = "#996db6e9219210be@bbfd16a.19421.ce78965c"
	member := cannedHolder("feed-worker:1"+suffix, time.Hour)
	p := open(t, scene{status: incident().status, semaphores: slices.Concat(
		cannedLocks(member, "group"),
		cannedLocks(member, numbered("workers/%d", 10)...),
		cannedLocks(cannedHolder("build#17@ci", time.Hour), "other"))}.serve(t))
	p.shows(row("group"), "feed-worker:1")
	p.shows(group("workers/"), "feed-worker:1")
	p.shows(row("other"), "build#17@ci")
	if strings.Contains(p.text(), "996db6e9") {
		t.Errorf("the overview shows the suffix:\n%s", p.text())
	}

	p.press(row("group") + " .toggle")
	p.shows(details("group"), suffix)
	p.press(group("workers/") + " .toggle")
	p.shows(groupDetails("workers/"), suffix)
}
