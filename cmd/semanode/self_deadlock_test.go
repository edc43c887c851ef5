//go:build unix

package main

import (
	"os"
	"strings"
	"testing"
)

// A command that would wait for a lock held by an enclosing semanode lock fails with a deadlock error,
// at any nesting depth. Other locks, and enclosing locks that are no longer held, do not count.
func TestLockWithinItself(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	self := `S="` + os.Args[0] + `"; export ` + asSemanode + ` SEMANODE_ENDPOINTS="` + l.endpoints + `"; `
	for _, tc := range []struct {
		name, script string
		code         int
	}{
		{"at once", `"$S" lock at-once true`, exitSelfDeadlock},
		{"with a limit", `"$S" lock with-a-limit --wait 1h true`, exitSelfDeadlock},
		{"tried once", `"$S" lock tried-once --wait 0 -q true`, exitSelfDeadlock},
		{"two locks away", `"$S" lock another -- "$S" lock 'and/a third' -- "$S" lock two-locks-away true`, exitSelfDeadlock},
		{"acquired", `"$S" acquire acquired --wait 1h`, exitSelfDeadlock},
		{"acquired without a wait", `"$S" acquire acquired-without-a-wait`, exitOtherwise},
		{"another one", `"$S" lock yet-another -- sh -c 'exit 5'`, 5},
		{"no longer held", `"$S" release --force no-longer-held >/dev/null; "$S" lock no-longer-held -- sh -c 'exit 6'`, exitLost},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			mine := *l
			mine.t = t
			name := strings.ReplaceAll(tc.name, " ", "-")
			got := mine.lock(name, []string{"--timeout", "1h", "--owner", "a b/c"}, self+tc.script+" </dev/stdin").result()
			if got.code != tc.code {
				t.Errorf("exits with %d, want %d: %s%s", got.code, tc.code, got.stdout, got.stderr)
			}
			if tc.code == exitSelfDeadlock {
				expectContains(t, got.stderr, `"`+name+`" is held by a b/c in an enclosing "semanode lock": waiting would deadlock`)
			}
		})
	}
}
