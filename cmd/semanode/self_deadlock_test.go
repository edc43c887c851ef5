//go:build unix

package main

import (
	"os"
	"strings"
	"testing"
)

// A command that waits for the lock under which it runs itself is told so, whichever command it is,
// and however many locks are in between. Locks that were released, or are in another cluster, do
// not matter.
func TestLockWithinItself(t *testing.T) {
	t.Parallel()
	l := startLocks(t, 1)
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

func TestHoldsAround(t *testing.T) {
	t.Parallel()
	env := map[string]string{}
	first, second := enclosingHold{"a b/ä", 3, "me@host:1"}, enclosingHold{"%2F", 4, ""}
	for _, mine := range []enclosingHold{first, second} {
		for _, entry := range enclosingHolds(func(key string) string { return env[key] }).variables(mine) {
			key, value, _ := strings.Cut(entry, "=")
			env[key] = value
		}
	}
	for _, tc := range []struct {
		name string
		env  map[string]string
		want holds
	}{
		{"none", nil, nil},
		{"two", env, holds{first, second}},
		{"by somebody who tells one", map[string]string{"SEMA_NAME": "a", "SEMA_TOKEN": "7", "SEMA_OWNER": "me"}, holds{{"a", 7, "me"}}},
		{"something else", map[string]string{holdsEnv: "a a/b/c a/1/%zz a/1", "SEMA_TOKEN": "mine"}, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got := enclosingHolds(func(key string) string { return tc.env[key] })
			if len(got) != len(tc.want) {
				t.Fatalf("got %v, want %v", got, tc.want)
			}
			for i := range got {
				if got[i] != tc.want[i] {
					t.Errorf("got %v, want %v", got, tc.want)
				}
			}
		})
	}
}
