//go:build unix

package main

import (
	"os"
	"strings"
	"testing"
)

// A command that would wait for a lock held by an enclosing semanode lock fails with a deadlock error,
// at any nesting depth. Other locks, and enclosing locks that are no longer held, do not count.
func TestNestedLockDetectsDeadlock(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	self := `S="` + os.Args[0] + `"; export ` + asSemanode + ` SEMANODE_ENDPOINTS="` + l.endpoints + `"; `
	for _, tc := range []struct {
		name, script string
		code         int
	}{
		{"direct", `"$S" lock direct true`, exitSelfDeadlock},
		{"with a wait limit", `"$S" lock with-a-wait-limit --wait 1h true`, exitSelfDeadlock},
		{"without waiting", `"$S" lock without-waiting --wait 0 -q true`, exitSelfDeadlock},
		{"nested three deep", `"$S" lock another -- "$S" lock 'and/a third' -- "$S" lock nested-three-deep true`, exitSelfDeadlock},
		{"acquire with a wait", `"$S" acquire acquire-with-a-wait --wait 1h`, exitSelfDeadlock},
		{"acquire without a wait", `"$S" acquire acquire-without-a-wait`, exitBusy},
		{"different lock", `"$S" lock yet-another -- sh -c 'exit 5'`, 5},
		{"no longer held", `"$S" release --force no-longer-held >/dev/null; "$S" lock no-longer-held -- sh -c 'exit 6'`, exitLost},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			mine := *l
			mine.t = t
			name := strings.ReplaceAll(tc.name, " ", "-")
			got := mine.lock(name, []string{"--timeout", "1h", "--owner", "a b/c"}, self+tc.script+" </dev/stdin").result()
			if got.code != tc.code {
				t.Errorf("exit code is %d, want %d: %s%s", got.code, tc.code, got.stdout, got.stderr)
			}
			if tc.code == exitSelfDeadlock {
				expectContains(t, got.stderr, `"`+name+`" is held by a b/c in an enclosing "semanode lock": waiting would deadlock`)
			}
		})
	}
}

// A nested semanode lock can share the enclosing lock, unless there are too few permits or a writer is
// queued in between.
func TestNestedLockSharesEnclosingLock(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	self := `S="` + os.Args[0] + `"; export S ` + asSemanode + ` SEMANODE_ENDPOINTS="` + l.endpoints + `"; `
	nested := func(flags string) string { return self + `"$S" lock nested ` + flags + ` -- echo ran </dev/stdin` }
	l.lock("nested", []string{"--shared"}, nested("--shared")).want(exitOK, "ran\n")
	l.lock("nested", []string{"--permits", "2"}, nested("--permits 2 --weight 2")).want(exitSelfDeadlock, "", "waiting would deadlock")

	reader := l.lock("nested", []string{"--shared", "--owner", "reader"}, waitForFile+nested("--shared"))
	reader.waitForStdout("ready")
	writer := l.lock("nested", []string{"--owner", "writer", "--quiet"}, "true")
	l.waiting("nested", 1)
	reader.createFile()
	reader.want(exitSelfDeadlock, "ready\n", `"nested" is held by reader in an enclosing "semanode lock", and writer is queued for its release: waiting would deadlock`)
	writer.want(exitOK, "")
}
