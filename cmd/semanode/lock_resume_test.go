//go:build unix

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/wire"
)

// detach acquires a lock, and leaves it for the steps of a test.
func (l *locks) detach(name string, opts client.LockOptions) sema.Info {
	l.t.Helper()
	held, err := l.Lock(testContext(l.t), name, opts)
	must(l.t, err)
	must(l.t, held.Detach(testContext(l.t)))
	return held.Info()
}

// step starts a script with --resume. The script can run semanode as "$S".
func (l *locks) step(grant sema.Info, script string, flags ...string) *lockProcess {
	l.t.Helper()
	self := `S="` + os.Args[0] + `"; export S ` + asSemanode + ` SEMANODE_ENDPOINTS="` + l.endpoints + `"; `
	return l.lock(grant.Name, append(flags, "--resume", fmt.Sprint(grant.Token)), self+script)
}

func (l *locks) wantHeld(grant sema.Info) {
	l.t.Helper()
	if got := l.get(grant.Name); got.Token != grant.Token {
		l.t.Errorf("%q has the token %d, want %d", grant.Name, got.Token, grant.Token)
	}
}

func TestResumedStepNeverReleases(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	grant := l.acquire("job")
	l.step(grant, "true").want(exitOK, "")
	l.step(grant, "exit 9").want(9, "")
	if t.Failed() {
		return
	}
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		p := l.step(grant, waitForFile)
		p.waitForStdout("ready")
		p.signal(sig)
		p.result()
		l.wantHeld(grant)
	}
	broken := filepath.Join(t.TempDir(), "broken") // it is found, and fails only at its start
	must(t, os.WriteFile(broken, []byte("#!/missing\n"), 0o700))
	got := semanode(t, "lock", "job", "--endpoints", l.endpoints, "--resume", fmt.Sprint(grant.Token), broken)
	if got.code != 126 && got.code != 127 {
		t.Errorf("exit code %d: %s", got.code, got.stderr)
	}
	l.wantHeld(grant)
}

func TestResumedStepGetsVariablesOfGrant(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	l.detach("pool", client.LockOptions{Permits: 4, TTL: time.Hour})
	grant := l.detach("job", client.LockOptions{Owner: "run-1", Also: []sema.Part{{Name: "pool", Permits: 4, Weight: 2}}})
	env := []string{endpointsEnv + "=" + l.endpoints, "SEMANODE_TTL=1s", "SEMANODE_OWNER=other", "SEMANODE_WEIGHT=2"}
	for name, want := range map[string]string{"job": "job run-1 0 1,2\n", "pool": "pool run-1 1,2 0\n"} {
		p := startEnv(t, env, "lock", name, "--resume", fmt.Sprint(grant.Token), "--wind-down", "5s",
			"sh", "-c", "echo $SEMA_NAME $SEMA_OWNER $SEMA_SLOTS $SEMA_SLOTS_2")
		if got := p.result(); got.stdout != want {
			t.Errorf("got %q, want %q; stderr: %s", got.stdout, want, got.stderr)
		}
	}
}

func TestNestedResumeCountsOnce(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	grant := l.detach("job", client.LockOptions{Owner: "run-1", Permits: 2})
	const nested = `"$S" lock job --resume "$SEMA_TOKEN" -- "$S" lock job `
	l.step(grant, nested+"--permits 2 echo ran").want(exitOK, "ran\n")
	l.step(grant, nested+"echo ran").want(exitSelfDeadlock, "", "waiting would deadlock")
}

func TestResumeRejectsInvalidFlags(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	grant := l.acquire("job")
	for flag := range strings.FieldsSeq("--ttl=1m --timeout=1m --owner=a --also=b --one-of=b --permits=2 --weight=1 --shared " +
		"--at-least=1s --at-most=1h --conflict-exit-code=0") {
		l.step(grant, "echo ran", flag).want(exitUsage, "", "cannot be used with --resume")
	}
	l.step(grant, "echo ran", "--wind-down=31m").want(exitUsage, "", "half the TTL of 1h")
	for _, token := range []string{"", "0", "null"} {
		l.lock("free", []string{"--resume", token}, "echo ran").want(exitUsage, "", "resume")
	}
	l.wantHeld(grant)
}

func TestLastRenewalOfStepReportsEndOfLock(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	released := l.acquire("released")
	l.step(released, `"$S" release released --token "$SEMA_TOKEN" >/dev/null`).want(exitLost, "", "lock lost while the command ran")
	l.step(released, "echo ran").want(exitLost, "", `does not hold "released"`)

	revoked := l.acquire("revoked")
	l.step(revoked, `"$S" revoke revoked --grace 1h --wait 0 >/dev/null 2>&1`).want(exitOK, "", "cannot renew the lock for the next step")
	l.step(revoked, "echo ran").want(exitLost, "", "revoked")
	l.wantHeld(revoked)
}

func TestResumeGivesUpAfterWait(t *testing.T) {
	t.Parallel()
	node, _, endpoint, _ := serveFake(t, "127.0.0.1:0")
	node.Intercept(func(_ context.Context, req any, apply func() error) error {
		if _, isRenewal := req.(wire.TouchRequest); isRenewal {
			return &sema.NotLeaderError{}
		}
		return apply()
	})
	got := semanode(t, "lock", "job", "--endpoints", endpoint, "--resume", "1", "--wait", "100ms", "echo", "ran")
	if got.code != exitNotAcquired || got.stdout != "" {
		t.Errorf("got exit code %d and the output %q", got.code, got.stdout)
	}
	expectContains(t, got.stderr, "not resumed")
}
