//go:build unix

package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
)

// setLimit sets a limit with the owner "alice".
func (l *locks) setLimit(name string, permits int) {
	l.t.Helper()
	_, err := l.SetLimit(testContext(l.t), name, "alice", permits)
	must(l.t, err)
}

// wantLimits checks all limits, each given as NAME=PERMITS.
func (l *locks) wantLimits(want ...string) {
	l.t.Helper()
	limits, err := l.Limits(testContext(l.t), "")
	must(l.t, err)
	var got []string
	for _, limit := range limits {
		got = append(got, fmt.Sprintf("%s=%d", limit.Name, limit.Permits))
	}
	if !slices.Equal(got, want) {
		l.t.Errorf("got the limits %v, want %v", got, want)
	}
}

// takePermits acquires n of a name's four permits.
func (l *locks) takePermits(name string, n int) (held []sema.Info) {
	l.t.Helper()
	for range n {
		info, err := l.WithTerms(sema.Terms{Permits: 4}).Acquire(testContext(l.t), name, "worker", time.Hour)
		must(l.t, err)
		held = append(held, info)
	}
	return held
}

func (l *locks) release(held sema.Info) {
	l.t.Helper()
	_, err := l.ReleaseToken(testContext(l.t), held.Name, held.Token)
	must(l.t, err)
}

// singleSpaced returns text with single spaces between its words.
func singleSpaced(text string) string { return strings.Join(strings.Fields(text), " ") }

func TestLimitSetsListsAndClears(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	sh := shell{t, l.endpoints}
	expectContains(t, sh.run("limit", "--list", "-o", "json").mustSucceed(t), `{"limits":[]}`)
	l.takePermits("exports", 3)
	expectContains(t, singleSpaced(sh.run("limit", "exports", "2", "--owner", "bob").mustSucceed(t)),
		"name: exports limit: limited to 2 previous: none holding: 3 waiting: 0")
	expectContains(t, singleSpaced(sh.run("limit", "exports", "0", "--owner", "carol").mustSucceed(t)), "limit: paused previous: limited to 2 by bob since ")
	l.setLimit("other", 7)
	expectContains(t, singleSpaced(sh.run("limit", "--list").mustSucceed(t)), "NAME LIMIT OWNER SINCE exports paused carol ", " other 7 alice ")
	expectContains(t, sh.run("limit", "--list", "o", "-o", "json").mustSucceed(t), `{"limits":[{"name":"other","permits":7,"owner":"alice","since":"`)
	expectContains(t, sh.run("limit", "exports", "--clear", "-o", "json").mustSucceed(t),
		`{"name":"exports","previous":{"permits":0,"owner":"carol","since":"`, `"holding":3,"waiting":0,"permitLimit":4}`)
	l.wantLimits("other=7")
}

func TestLimitWarnsIfItHasNoEffect(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	sh := shell{t, l.endpoints}
	l.takePermits("exports", 1)
	l.acquire("mutex")
	sh.run("limit", "exports", "4").mustSucceed(t)
	for args, warning := range map[string]string{
		"exports 5":    `the callers of "exports" allow only 4 permits`,
		"mutex 1":      `the callers of "mutex" allow only 1 permit`,
		"export* 0":    `"export*" has no holders or waiters`,
		"typo --clear": `"typo" had no limit`,
	} {
		r := sh.run(strings.Fields("limit " + args)...)
		if r.code != exitOK || !strings.Contains(r.stderr, "warning: "+warning) {
			t.Errorf("limit %s: got %+v, want success and the warning %s", args, r, warning)
		}
	}
	l.wantLimits("export*=0", "exports=5", "mutex=1")
}

func TestLimitRejectsQueueOfPool(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	sh := shell{t, l.endpoints}
	wantRejection := func() {
		t.Helper()
		for _, number := range []string{"0", "1", "5"} {
			expectContains(t, sh.run("limit", "rigs", number).mustFail(t, exitFailed), `"rigs"`, "queue of a pool", "pause each member")
		}
		l.wantLimits()
	}
	_, err := l.LockOneOf(testContext(t), "rigs", []string{"rig/a"}, client.LockOptions{})
	must(t, err)
	l.wantFree("rigs")
	wantRejection()

	head := l.lock("rigs", []string{"--one-of", "rig/a"}, "true")
	head.waitForStderr("all members are busy")
	wantRejection()
	head.signal(syscall.SIGINT)
	head.result()

	l.setLimit("rigs", 3) // as an earlier release allowed
	sh.run("limit", "rigs", "--clear").mustSucceed(t)
	sh.run("limit", "rig/a", "0").mustSucceed(t)
	l.acquire("rigs") // it is an ordinary lock from now on
	sh.run("limit", "rigs", "0").mustSucceed(t)
	l.wantLimits("rig/a=0", "rigs=0")
}

func TestLimitRejectsBadInputAndChangesNothing(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	l.setLimit("a", 3)
	run := func(env map[string]string, args ...string) result {
		return runInProcess(t, env, append([]string{"limit", "--endpoints", l.endpoints}, args...)...)
	}
	for _, number := range []string{"", " ", "-1", "-10", "10001", "65536", "1.5", "1e3", "0x1", "off", "99999999999999999999"} {
		expectContains(t, run(nil, "a", number).mustFail(t, exitUsage), fmt.Sprintf("invalid limit %q", number), "10000")
	}
	for _, c := range []struct {
		args []string
		want string
	}{
		{nil, "usage: semanode limit"},
		{[]string{"a"}, "missing limit"},
		{[]string{"a", "1", "2"}, "usage: semanode limit"},
		{[]string{"5", "a"}, `invalid limit "a"`},
		{[]string{"a", "--", "-0"}, `invalid limit "-0"`},
		{[]string{"a", "1", "--clear"}, "cannot be combined"},
		{[]string{"a", "--list", "--clear"}, "cannot be combined"},
		{[]string{"a", "1", "--list"}, "usage: semanode limit"},
		{[]string{"--clear"}, "usage: semanode limit"},
		{[]string{"", "1"}, "invalid name"},
		{[]string{"a\n", "--clear"}, "invalid name"},
		{[]string{strings.Repeat("a", 513), "1"}, "invalid name"},
		{[]string{"a", "1", "--owner", ""}, "invalid owner"},
		{[]string{"--list", "a\xff"}, "invalid prefix"},
	} {
		expectContains(t, run(nil, c.args...).mustFail(t, exitUsage), c.want)
	}
	run(map[string]string{"SEMANODE_CLEAR": "true"}, "a").mustFail(t, exitUsage)
	l.wantLimits("a=3")
}

func TestCommandsShowLimits(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	sh := shell{t, l.endpoints}
	l.takePermits("busy", 2)
	l.takePermits("draining", 1)
	l.setLimit("busy", 2)
	l.setLimit("draining", 0)
	l.setLimit("idle", 0)
	for name, want := range map[string]string{"busy": "limited to 2 by alice", "draining": "paused by alice", "idle": "paused by alice"} {
		for _, command := range []string{
			"get NAME",
			"list NAME",
			"list NAME --holders 0",
			"acquire NAME --permits 4",
			"acquire pool --one-of NAME",
			"lock NAME --permits 4 --wait 0 -- true",
			"lock free --also NAME --permits 4 --wait 0 -- true",
			"watch NAME --until-free --wait 1ms",
		} {
			args := strings.Fields(strings.Replace(command, "NAME", name, 1))
			r := startEnv(t, []string{endpointsEnv + "=" + l.endpoints}, args...).result()
			if text := r.stdout + r.stderr; !strings.Contains(text, want) || strings.Contains(text, "reserved") {
				t.Errorf("%v: got %+v, want %q and no reservation", args, r, want)
			}
		}
		waiter := start(t, "acquire", name, "--permits", "4", "--wait", "1h", "--endpoints", l.endpoints)
		waiter.waitForStderr(want)
		waiter.kill()
	}
	expectContains(t, sh.run("get", "busy", "-o", "json").mustSucceed(t), `"permitLimit":4,"limit":{"permits":2,"owner":"alice","since":"`)
	expectContains(t, sh.run("list", "idle", "-o", "json").mustSucceed(t), `"limit":{"permits":0,"owner":"alice"`, `"waitingFor":"(paused)"`)
	expectContains(t, sh.run("status").stderr, "1 limited, 2 paused")
	expectContains(t, sh.run("status", "--wide").mustSucceed(t), "1 limited, 2 paused")
	expectContains(t, sh.run("status", "-o", "json").mustSucceed(t), `"limitedNames":1,"pausedNames":2`)
}

func TestEndingPausedLockSuggestsClear(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	sh := shell{t, l.endpoints}
	l.acquire("my job")
	l.setLimit("my job", 0)
	for _, c := range []struct {
		args []string
		code int
	}{
		{[]string{"revoke", "--wait", "0"}, exitOK},
		{[]string{"release", "--force"}, exitOK},
		{[]string{"release", "--force"}, exitBusy},
		{[]string{"release", "--force", "--token", "1"}, exitBusy},
		{[]string{"revoke"}, exitBusy},
		{[]string{"revoke", "--token", "1"}, exitBusy},
	} {
		r := sh.run(append(c.args, "my job")...)
		if r.code != c.code || !strings.Contains(r.stderr, "semanode limit 'my job' --clear") {
			t.Errorf("%v: got %+v, want exit code %d and the command that clears the limit", c.args, r, c.code)
		}
	}
	l.wantLimits("my job=0")
}

func TestWatchReportsLimits(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	l.setLimit("a", 0)
	watch := start(t, "watch", "--endpoints", l.endpoints)
	watch.waitForStdout(`"a" paused by alice`)
	l.setLimit("a", 2)
	watch.waitForStdout(`"a" no longer paused`)
	held := l.takePermits("a", 1)
	watch.waitForStdout(`"a" limited to 2 by alice`)
	l.release(held[0])
	watch.waitForStdout(`"a" released`)
	if text := watch.stdout.String(); strings.Contains(text, "no longer limited") || strings.Contains(text, "reserved") {
		t.Errorf("the limit is still stored, and nothing was reserved, but got:\n%s", text)
	}
	l.takePermits("a", 1)
	watch.waitForStdoutCount(`"a" acquired`, 2)
	_, err := l.ClearLimit(testContext(t), "a")
	must(t, err)
	watch.waitForStdout(`"a" no longer limited`)
}

func TestCommandsShowParkedMultiLock(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	sh := shell{t, l.endpoints}
	held := l.acquire("prod")
	watch := start(t, "watch", "--endpoints", l.endpoints)
	waiter := l.lock("runner", []string{"--also", "prod", "--owner", "deployer"}, "echo deployed")
	watch.waitForStdout(`"runner" reserved for deployer`)

	l.setLimit("prod", 0)
	l.release(held)
	watch.waitForStdout(`"runner" no longer reserved for deployer`)
	l.wantFree("runner")
	for _, args := range [][]string{{"get", "prod"}, {"list"}} {
		if text := sh.run(args...).mustSucceed(t); strings.Contains(text, "reserved") || !strings.Contains(text, "paused by alice") {
			t.Errorf("%v shows a reservation, or no pause:\n%s", args, text)
		}
	}
	expectContains(t, sh.run("get", "prod").mustSucceed(t), "deployer")

	staging := l.acquire("runner")
	late := l.lock("runner", []string{"--also", "prod", "--wait", "1h"}, "true")
	late.waitForStderr(`"prod" is paused by alice`)
	late.waitForStderr("position 2")
	sh.run("limit", "prod", "--clear").mustSucceed(t)
	waiter.waitForStderr(`"runner" is held`)
	l.release(staging)
	waiter.waitForStdout("deployed")
}

func TestSnapshotCommandsListLimits(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	l.setLimit("a", 0)
	l.setLimit("b", 5)
	dir := dataDir(t)
	file := filepath.Join(dir, "backup")
	shell{t, l.endpoints}.run("snapshot", "save", file).mustSucceed(t)
	restore := func(to string) []string {
		return []string{"snapshot", "restore", file, "--id", "n1", "--peers", "n1=127.0.0.1:7373", "--drop-holds", "--data-dir", filepath.Join(dir, to)}
	}
	inspect := []string{"snapshot", "inspect", file, "--holds"}
	for _, args := range [][]string{inspect, restore("text")} {
		expectContains(t, semanode(t, args...).mustSucceed(t), "a is paused by alice since", "b is limited to 5 by alice since")
	}
	for _, args := range [][]string{inspect, restore("json")} {
		expectContains(t, semanode(t, append(args, "-o", "json")...).mustSucceed(t),
			`"limits":[{"name":"a","permits":0,"owner":"alice"`, `{"name":"b","permits":5,`)
	}
}
