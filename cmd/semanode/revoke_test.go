//go:build unix

package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
)

// A handover is a running semanode lock and a second one that waits for it. Both commands take the same flock, which
// the kernel keeps until every process of the first has exited. The second prints "overlap" if it cannot get it.
type handover struct{ holder, next *lockProcess }

// startHandover starts both commands. trap sets the first one's response to SIGTERM.
func (l *locks) startHandover(name string, flags []string, trap string) handover {
	l.t.Helper()
	open := fmt.Sprintf("exec 9>'%s'; ", filepath.Join(l.t.TempDir(), "work"))
	holder := l.lock(name, flags, open+"flock -n 9 || exit; "+trap+"; (echo ready; exec sleep 120) & wait")
	holder.waitForStdout("ready")
	next := l.lock(name, []string{"-q"}, open+"flock -n 9 && echo alone || echo overlap")
	testutil.Until(l.t, "the next command is queued or has run", func() bool {
		return l.get(name).Waiting == 1 || next.stdout.String() != ""
	})
	return handover{holder, next}
}

const (
	// exitOnTerm takes a moment to clean up, and waits for the child, which SIGTERM also reaches.
	exitOnTerm = "trap 'sleep 0.05; wait; echo tidied; exit 0' TERM"
	ignoreTerm = "trap '' TERM"
)

func TestRevokedCommandsDoNotOverlapWithNextHolder(t *testing.T) {
	t.Parallel()
	needPrograms(t, "flock")
	l := startLocks(t)
	all := make([]handover, testutil.Scale(2, 20))
	for i := range all {
		name := fmt.Sprint("job/", i)
		flags := slices.Clone(safeLease)
		revoke := []string{"revoke", name, "--wait", "0"}
		if i%3 == 2 { // through the second name of a multi-lock
			revoke[1] += "/also"
			flags = append(flags, "--also", revoke[1])
		}
		if i%5 == 4 {
			revoke = append(revoke, "--grace", "4s")
		}
		all[i] = l.startHandover(name, flags, []string{exitOnTerm, ignoreTerm}[i%2])
		shell{t, l.endpoints}.run(revoke...).mustSucceed(t)
	}
	for i, h := range all {
		h.holder.want(exitLost, []string{"ready\ntidied\n", "ready\n"}[i%2], "lock revoked: stopping the command")
		h.next.want(exitOK, "alone\n")
	}
}

// This also shows that a handover detects an overlap.
func TestForcedReleaseOverlapsWithNextHolder(t *testing.T) {
	t.Parallel()
	needPrograms(t, "flock")
	l := startLocks(t)
	h := l.startHandover("job", []string{"--ttl", "1h"}, exitOnTerm)
	shell{t, l.endpoints}.run("release", "job", "--force").mustSucceed(t)
	h.next.want(exitOK, "overlap\n")
	h.holder.signal(syscall.SIGTERM)
	h.holder.result()
	expectContains(t, semanode(t, "release", "--help").mustSucceed(t), `use "semanode revoke" instead`)
}

func TestLockStopsCommandAtMaximumHoldTime(t *testing.T) {
	t.Parallel()
	needPrograms(t, "flock")
	l := startLocks(t)
	// With a TTL of an hour, only a release lets the next command start.
	polite := l.startHandover("polite", []string{"--at-most", "2.5s", "--ttl", "1h"}, exitOnTerm)
	stubborn := l.startHandover("stubborn", append([]string{"--at-most", "2.5s"}, safeLease...), ignoreTerm)
	polite.holder.want(exitLost, "ready\ntidied\n", "maximum hold time reached: stopping the command")
	stubborn.holder.want(exitLost, "ready\n", "maximum hold time reached: stopping the command")
	polite.next.want(exitOK, "alone\n")
	stubborn.next.want(exitOK, "alone\n")

	l.lock("brief", []string{"--at-most", "1h"}, "exit 5").want(5, "")
	if got := l.lock("late", []string{"--at-most", "1ns"}, "exec sleep 120").result(); got.code != exitLost {
		t.Errorf("a maximum that passes before the command starts: %+v", got)
	}
	l.wantFree("late")
}

// During the grace period, lock keeps renewing and does not kill the command.
func TestRevocationGraceDelaysSIGKILL(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	job := l.lock("job", shortLease, "trap 'echo stopping' TERM; "+waitForFile+"echo finished")
	job.waitForStdout("ready")
	revoke := start(t, "revoke", "job", "--grace", "1h", "-o", "json", "--endpoints", l.endpoints)
	job.waitForStdout("stopping")
	noticed := l.get("job").ExpiresAt
	testutil.Until(t, "the lock has been renewed twice", func() bool {
		info := l.get("job")
		return info.Token == 0 || info.ExpiresAt.Sub(noticed) > shortTTL/2
	})
	job.createFile()
	job.want(exitLost, "ready\nstopping\nfinished\n", "lock revoked")
	got := revoke.result()
	if got.code != exitOK {
		t.Errorf("revoke exited with %d", got.code)
	}
	expectContains(t, got.stdout, `"cutoff":{"reason":"revoked","at":"20`, `"ended":true`)
	l.wantFree("job")
}

func TestRevokeReportsOutcome(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	sh := shell{t, l.endpoints}
	expectContains(t, sh.run("revoke", "job").mustFail(t, exitBusy), `"job" is not held`)
	for _, flag := range []string{"--grace=-1s", "--grace=169h", "--wait=-1s", "--token=0"} {
		sh.run("revoke", "job", flag).mustFail(t, exitUsage)
	}

	_, ann := sh.json("acquire", "job", "--permits", "2", "--owner", "ann", "--ttl", "1h", "--at-most", "2h")
	_, bob := sh.json("acquire", "job", "--permits", "2", "--owner", "bob", "--ttl", "1h")
	annToken := ann["token"].(string)
	bobToken := bob["token"].(string)
	expectContains(t, describeJSON(ann["atMost"], ann["cutoff"]), "2h0m0s", "reason:maximum")
	expectContains(t, sh.run("revoke", "job").mustFail(t, exitBusy), "use --token to choose which one to revoke", annToken+" (ann,")
	expectContains(t, sh.run("revoke", "job", "--token", "999").mustFail(t, exitBusy), "nothing was changed")

	expectContains(t, sh.run("revoke", "job", "--token", bobToken, "--wait", "0", "--grace", "1h").mustSucceed(t),
		`revoked "job" from bob (token `+bobToken+"); its lease ends within ")
	expectContains(t, sh.run("touch", "job", "--token", bobToken).mustSucceed(t), "revoked, renewals end at 20")
	late := sh.run("revoke", "job", "--token", bobToken, "--wait", "10ms", "-q", "-o", "json")
	expectContains(t, late.mustFail(t, exitNotAcquired), "stays revoked")
	expectContains(t, late.stdout, `"holderToken":"`+bobToken+`"`, `"ended":false`)
	expectContains(t, sh.run("touch", "job", "--token", bobToken).mustFail(t, exitBusy), "the lock was revoked: stop the work")
	sh.run("touch", "job", "--token", annToken).mustSucceed(t)
	for _, args := range [][]string{{"get", "job"}, {"list"}} {
		expectContains(t, sh.run(args...).mustSucceed(t), "maximum hold time, renewals end at 20", "revoked, renewals ended at 20")
		expectContains(t, sh.run(append(args, "-o", "json")...).mustSucceed(t), `"reason":"maximum"`, `"reason":"revoked"`)
	}

	interrupted := start(t, "revoke", "job", "--token", annToken, "--endpoints", l.endpoints)
	interrupted.waitForStderr("waiting for the holder to stop")
	interrupted.signal(syscall.SIGINT)
	if got := interrupted.result(); got.code != exitFailed ||
		!strings.HasSuffix(got.stderr, "interrupted: \"job\" stays revoked, but may still be held\n") {
		t.Errorf("after Ctrl-C: %+v", got)
	}
	if got := l.get("job").Cutoff().Reason; got != sema.Revoked {
		t.Errorf("after Ctrl-C the cutoff is %v", got)
	}

	waiting := start(t, "revoke", "job", "--token", bobToken, "--endpoints", l.endpoints)
	waiting.waitForStderr(`still waiting for "job"; its lease ends within `)
	sh.run("release", "job", "--token", bobToken).mustSucceed(t)
	if got := waiting.result(); got.code != exitOK || !strings.HasSuffix(got.stdout, "the lock has ended\n") {
		t.Errorf("after the release: %+v", got)
	}
}
