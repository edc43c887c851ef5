//go:build unix

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

func TestCommandsShowPermitsAndSlots(t *testing.T) {
	t.Parallel()
	sh := shell{t, startEmbeddedNode(t).GRPCAddr()}
	acquire := func(owner string, flags ...string) (int, map[string]any) {
		t.Helper()
		return sh.json(append([]string{"acquire", "gpu", "--owner", owner}, flags...)...)
	}
	_, ann := acquire("ann", "--permits", "4")
	_, bob := acquire("bob", "--permits", "4", "--weight", "2")
	first := ann["token"].(string)
	second := bob["token"].(string)
	if text := describeJSON(ann["slots"], bob["slots"], ann["fence"], bob["fence"], bob["holding"]); text != "[0] [1 2] "+first+" "+second+","+first+" 2" {
		t.Errorf("slots, fences and holder count are %s", text)
	}
	if code, _ := acquire("cleo", "--permits", "4", "--weight", "2"); code != exitBusy {
		t.Errorf("acquire beyond the permit limit exited with %d, want 3", code)
	}
	if _, alone := sh.json("acquire", "alone", "--permits", "1"); describeJSON(alone["slots"], alone["fence"]) != "[0] "+alone["token"].(string) {
		t.Errorf("with one permit: %v", alone)
	}

	_, got := sh.json("get", "gpu", "--token", second)
	if holders := got["holders"].([]any); got["owner"] != "bob" || got["holding"] != 2.0 || len(holders) != 2 || holders[0].(map[string]any)["owner"] != "ann" {
		t.Errorf("get printed %v", got)
	}
	_, page := sh.json("get", "gpu", "--holders", "1", "--holders-after", first)
	if holders := page["holders"].([]any); page["owner"] != "ann" || len(holders) != 1 || holders[0].(map[string]any)["owner"] != "bob" {
		t.Errorf("the second page has %v", page)
	}
	expectContains(t, sh.run("get", "gpu").mustSucceed(t), "holding:            2\n  "+first, "bob, 2 of 4 permits, slots 1,2, until 20")
	expectContains(t, sh.run("get", "gpu", "--holders", "1").mustSucceed(t), "\n  more:             --holders-after "+first+"\n")
	expectContains(t, sh.run("list", "gpu").mustSucceed(t), "TERMS", "\n  and  bob", "2 of 4 permits  1,2 ")

	file := filepath.Join(t.TempDir(), "backup")
	sh.run("snapshot", "save", file).mustSucceed(t)
	expectContains(t, semanode(t, "snapshot", "inspect", file, "--holds").mustSucceed(t), "TERMS", "\ngpu ", " ann ", "\n  and ", " bob ", "2 of 4 permits  1,2\n")
	expectContains(t, semanode(t, "snapshot", "inspect", file, "--holds", "-o", "json").mustSucceed(t), `"holders":[{"owner":"ann",`, `{"owner":"bob",`, `"weight":2,"permits":4,"slots":[1,2],`)

	which := sh.run("release", "gpu", "--force").mustFail(t, exitBusy)
	expectContains(t, which, `2 clients hold "gpu": use --token to choose which one to release; `+first+" (ann, 1 of 4 permits, slot 0, until 20", "; "+second+" (bob, ")
	sh.run("release", "gpu", "--force", "--token", second).mustSucceed(t)
	sh.run("release", "gpu", "--force").mustSucceed(t)
}

func describeJSON(values ...any) string {
	return strings.TrimSpace(fmt.Sprintln(values...))
}

func TestLockExportsSlotsAndFence(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	printSlots := `echo "${SEMA_SLOT-none} ${SEMA_SLOTS-none} $([ "$SEMA_FENCE" = "$SEMA_TOKEN" ] && echo alone)"`
	self := `S="` + os.Args[0] + `"; export S ` + asSemanode + ` SEMANODE_ENDPOINTS="` + l.endpoints + `"; `
	l.lock("env", nil, printSlots).want(exitOK, "0 0 alone\n")
	l.lock("env", []string{"--permits", "4", "--weight", "2"}, printSlots).want(exitOK, "0 0,1 alone\n")
	l.lock("env", []string{"--permits", "4"}, self+`"$S" lock env --permits 4 -- sh -c '`+printSlots+`' </dev/stdin`).want(exitOK, "1 1 \n")
	l.lock("env", []string{"--permits", "4"}, self+`"$S" lock env --permits 4 -- sh -c '"$S" get env | grep -c "token: *$SEMA_TOKEN"' </dev/stdin`).want(exitOK, "1\n")
	l.lock("env", nil, self+`"$S" lock env/read --shared -- sh -c '`+printSlots+`' </dev/stdin`).want(exitOK, "none none alone\n")
}

// The job finishes before a host with a slower clock starts it. The minimum hold time keeps that host
// from running it again.
func TestMinimumHoldTimeBlocksNextRun(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	sh := shell{t, l.endpoints}
	once := []string{"--wait", "0", "--at-least", "1h", "--owner", "first"}
	l.lock("report", once, "echo ran").want(exitOK, "ran\n")
	l.lock("report", once, "echo ran").want(exitNotAcquired, "", `not acquired: "report" was released by first but stays locked until `)
	l.lock("report", append(once, "--quiet"), "echo ran").want(exitNotAcquired, "")
	expectContains(t, sh.run("get", "report").mustSucceed(t), "finished, kept until 20")
	expectContains(t, sh.run("list", "report").mustSucceed(t), "finished, kept until 20")
	sh.run("release", "report", "--force").mustSucceed(t)
	l.lock("report", once, "echo ran").want(exitOK, "ran\n")
}

func TestGetFailsOnlyIfAllHoldersHaveExpired(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	sh := shell{t, l.endpoints}
	sh.run("acquire", "mixed", "--owner", "crashed", "--ttl", "100ms", "--shared").mustSucceed(t)
	sh.run("acquire", "mixed", "--owner", "alive", "--ttl", "1h", "--shared").mustSucceed(t)
	sh.run("acquire", "dead", "--owner", "crashed", "--ttl", "100ms").mustSucceed(t)
	if r := sh.run("watch", "dead", "--until-free"); r.code != exitOK { // it prints the holder if it has to wait
		t.Fatalf("watch --until-free: %+v", r)
	}
	for _, flags := range [][]string{nil, {"--holders", "0"}, {"--holders", "1", "-o", "json"}, {"--stale"}} {
		sh.run(append([]string{"get", "mixed"}, flags...)...).mustSucceed(t)
		dead := sh.run(append([]string{"get", "dead"}, flags...)...)
		expectContains(t, dead.mustFail(t, exitBusy), `"dead" has expired`)
		expectContains(t, dead.stdout, "crashed", "expired")
	}
	if _, got := sh.json("get", "mixed", "--holders", "0"); got["holders"] != nil {
		t.Errorf("get --holders 0 printed %v", got)
	}
}

func TestCommandsShowExpiryAndPermitsInUse(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	sh := shell{t, l.endpoints}
	sh.run("acquire", "old/mutex", "--ttl", "100ms").mustSucceed(t)
	sh.run("acquire", "old/pool", "--owner", "alive", "--ttl", "1h", "--permits", "4", "--weight", "2").mustSucceed(t)
	sh.run("acquire", "old/pool", "--owner", "dead", "--ttl", "100ms", "--permits", "4").mustSucceed(t)
	var pool map[string]any
	testutil.Until(t, "the second holder is marked as expired", func() bool {
		_, pool = sh.json("get", "old/pool")
		return pool["holders"].([]any)[1].(map[string]any)["expired"] == true
	})
	if pool["expired"] != nil || pool["permitsInUse"] != 3.0 || pool["permitLimit"] != 4.0 {
		t.Errorf("get old/pool printed %v", pool)
	}
	_, list := sh.json("list", "old/")
	if all := list["semaphores"].([]any); all[0].(map[string]any)["expired"] != true || all[1].(map[string]any)["permitsInUse"] != 3.0 {
		t.Errorf("list printed %v", list)
	}
	expectContains(t, sh.run("get", "old/mutex").stdout, "expired, not yet reclaimed")
	expectContains(t, sh.run("get", "old/pool").mustSucceed(t), " 3 of 4 permits\n", "slots 0,1, until 20", "slot 2, expired at 20")
	table := sh.run("list", "old/").mustSucceed(t)
	if !regexp.MustCompile(`SLOTS +USED +STATE\nold/mutex .* - +expired\nold/pool .* 3 of 4 +-\n  and +dead .* - +expired\n$`).MatchString(table) {
		t.Errorf("list printed\n%s", table)
	}

	sh.run("watch", "old/mutex", "--until-free", "--wait", "0").mustSucceed(t)
	if l.get("old/mutex").Token == 0 {
		t.Error("watch reclaimed the lock")
	}
	if r := sh.run("watch", "old/pool", "--until-free", "--wait", "0"); r.code != exitBusy {
		t.Errorf("watch of a pool with a live holder exited with %d", r.code)
	}
	if _, reclaimed := sh.json("acquire", "old/mutex"); reclaimed["status"] != "FORCED_RELEASED" || reclaimed["expired"] != nil {
		t.Errorf("acquire printed %v", reclaimed)
	}
}

// The minimum hold time is longer than the TTL, and the next run must be able to acquire the lock.
func TestWatchUntilFreeWaitsForMinimumHoldTime(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	sh := shell{t, l.endpoints}
	sh.run("acquire", "minimum", "--ttl", "100ms", "--at-least", "700ms").mustSucceed(t)
	if r := sh.run("watch", "minimum", "--until-free"); r.code != exitOK {
		t.Fatalf("watch exited with %d: %s", r.code, r.stderr)
	}
	l.lock("minimum", []string{"--wait", "0"}, "echo ran").want(exitOK, "ran\n")
}

// The minimum hold time applies only if the command was executed, whatever its exit code.
func TestMinimumHoldTimeAppliesOnlyIfCommandStarted(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	sh := shell{t, l.endpoints}
	for name, tc := range map[string]struct {
		program string
		code    int
		kept    bool
	}{
		"missing-interpreter": {"#!/no/such/interpreter\n", exitNotFound, false},
		"directory-as-shell":  {"#!/\n", exitNotExecutable, false},
		"unknown-format":      {"\x00\x01", exitNotExecutable, false},
		"exits-with-127":      {"#!/bin/sh\nexit 127\n", exitNotFound, true},
	} {
		path := filepath.Join(t.TempDir(), name)
		writeProgram(t, path, tc.program)
		r := semanode(t, "lock", name, "--endpoints", sh.endpoints, "--at-least", "1h", "--", path)
		if kept := l.get(name).Token != 0; r.code != tc.code || kept != tc.kept {
			t.Errorf("%s: exit code %d, lock kept: %v; want %d, %v\n%s", name, r.code, kept, tc.code, tc.kept, r.stderr)
		}
	}
}
