//go:build unix

package main

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
)

// One command answers each question that an operator has during an incident, even after the leader and then
// all nodes were killed.
func TestOperatorQuestionsAfterRestarts(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := startNodes(t, 3)
	l := &locks{t: t, endpoints: c.endpoints(), Client: c.client()}
	sh := shell{t, c.endpoints()}

	job := l.lock("jobs/nightly", nil, "sleep 1")
	job.want(exitOK, "")

	// Alice waits for Carol and then lets her lock expire, so that Bob can acquire it.
	carol := l.lock("printer", []string{"--owner", "carol"}, waitForFile)
	carol.waitForStdout("ready")
	alice := start(t, "acquire", "printer", "--owner", "alice", "--timeout", "1s", "--wait", "1h", "--endpoints", l.endpoints)
	l.waiting("printer", 1)
	carol.createFile()
	if r := alice.result(); r.code != exitOK {
		t.Fatalf("acquire failed: %+v", r)
	}
	expired := l.get("printer")
	l.lock("printer", []string{"--owner", "bob", "--quiet"}, "true").want(exitOK, "")

	jobA := startNestedLock(l, "job-a", "accounts", "ledger")
	jobB := startNestedLock(l, "job-b", "ledger", "accounts")
	jobA.createFile()
	l.waiting("ledger", 1)

	leader := c.leader(l.Client)
	c.processes[leader].kill()
	l.lock("jobs/hourly", []string{"--owner", "during-outage", "--quiet"}, "true").want(exitOK, "")
	c.start(leader)
	c.waitCaughtUp(l.Client)
	c.killAll()
	c.startAll()
	jobB.createFile() // completes the cycle with a request that has waited through both outages

	// wantRows checks that a command prints one row for each pattern, in order, and no other row that starts with name.
	wantRows := func(name string, patterns []string, args ...string) {
		t.Helper()
		r := sh.run(args...)
		var rows []string
		for line := range strings.Lines(r.stdout) {
			if strings.HasPrefix(line, name) {
				rows = append(rows, line)
			}
		}
		ok := r.code == exitOK && len(rows) == len(patterns)
		for i := 0; ok && i < len(rows); i++ {
			for pattern := range strings.FieldsSeq(patterns[i]) {
				ok = ok && regexp.MustCompile(`(^|\s)`+pattern+`\s`).MatchString(rows[i])
			}
		}
		if !ok {
			t.Errorf("semanode %s exited with %d; want 0 and rows with %q:\n%s%s", args, r.code, patterns, r.stdout, r.stderr)
		}
	}
	token := strconv.FormatUint(expired.Token, 10)

	// Who held the lock at that time, and why did it end?
	at := expired.CreatedAt.Add(500 * time.Millisecond).Format(time.RFC3339Nano)
	wantRows("printer", []string{"alice expired " + token}, "history", "printer", "--at", at)

	// Whose token was it?
	wantRows("printer", []string{"alice " + token}, "history", "--token", token)

	// Did the job run, on which host, and for how long?
	host, err := os.Hostname()
	must(t, err)
	owner := fmt.Sprintf(`\S*@%s:%d`, regexp.QuoteMeta(host), job.cmd.Process.Pid)
	wantRows("jobs/", []string{"jobs/hourly during-outage released", `jobs/nightly released [1-9][\d.m]*s ` + owner},
		"history", "jobs/", "--since", "24h")

	// Which locks are the most contended? The ledger has a waiter, but no wait for it has ended yet.
	top := sh.run("history", "--top").stdout
	if i := strings.Index(top, "printer"); i < 0 || i > strings.Index(top, "jobs/nightly") {
		t.Errorf("history --top does not rank printer before jobs/nightly:\n%s", top)
	}

	// Are the jobs waiting for each other?
	report := []string{"suspected deadlock", `job-a holds "accounts" and waits for "ledger"`,
		`job-b holds "ledger" and waits for "accounts"`, "multi-lock"}
	for _, p := range []*lockProcess{jobA, jobB} {
		p.waitForStderr("multi-lock")
		expectContains(t, p.stderr.String(), report...)
	}
	expectContains(t, sh.run("get", "ledger").stdout, "deadlock:", "job-a holds accounts and waits for ledger",
		"job-b holds ledger and waits for accounts", "multi-lock")

	for _, command := range []string{"deadlocks", "status --wide"} {
		testutil.Until(t, command+" shows the deadlock", func() bool {
			return strings.Contains(sh.run(strings.Fields(command)...).stdout, "job-a waits for \"ledger\"\n    and holds \"accounts\", held since 2")
		})
	}
	if piped := sh.run("status"); !strings.Contains(piped.stdout, "  ERROR\n") || strings.Contains(piped.stdout, "deadlock") {
		t.Errorf("status in a pipe has more than its released table:\n%s", piped.stdout)
	}
	expectContains(t, sh.run("deadlocks", "led", "-o", "json").stdout, `"holds":["ledger"],"waitingFor":"accounts","heldSince":{"ledger":"2`)
	expectContains(t, sh.run("deadlocks", "jobs/", "-o", "json").stdout, `{"deadlocks":[]}`)

	// The leader picks no victim, so the second job completes once the first is stopped.
	jobA.signal(syscall.SIGTERM)
	if r := jobB.result(); r.code != exitOK {
		t.Errorf("job-b failed after job-a was stopped: %+v", r)
	}

	// Every node has the records, including the one that was down when a lock ended.
	c.waitCaughtUp(l.Client)
	for _, addr := range c.grpc {
		sh.endpoints = addr
		wantRows("jobs/", []string{"jobs/hourly", "jobs/nightly"}, "history", "jobs/", "--stale")
	}
}

// startNestedLock starts a script that holds the outer lock, and requests the inner one once its file exists.
func startNestedLock(l *locks, owner, outer, inner string) *lockProcess {
	l.t.Helper()
	script := fmt.Sprintf(`export %s; exec "%s" lock %s --owner %s --endpoints %s -- true`,
		asSemanode, os.Args[0], inner, owner, l.endpoints)
	p := l.lock(outer, []string{"--owner", owner, "--timeout", "1h"}, waitForFile+script)
	l.t.Cleanup(func() { // SIGKILL would not reach the nested process
		p.signal(syscall.SIGTERM)
		p.result()
	})
	p.waitForStdout("ready")
	return p
}
