//go:build unix

package main

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/semanode/sema/cmd/semanode/internal/child"
	"github.com/semanode/sema/internal/testutil"
)

// processTree returns a script that starts a child and a grandchild. All three set the traps, print their PID
// and loop forever.
func processTree(traps string) string {
	each := traps + `; echo pid $(exec sh -c 'echo $PPID')`
	return fmt.Sprintf("((%[1]s; %[2]s) & %[1]s; %[2]s) & %[1]s; %[2]s", each, loopForever(":"))
}

// waitForTree waits until all three processes of a tree are running.
func (r *runner) waitForTree() {
	r.t.Helper()
	testutil.Until(r.t, "a command, its child and its grandchild are ready", func() bool {
		return strings.Count(r.stdout.String(), "ready\n") == 3 && len(pids(r.stdout.String())) == 3
	})
}

// When the lock is lost, the command receives SIGTERM and can clean up and choose its exit code.
func TestLockLossSendsSIGTERM(t *testing.T) {
	t.Parallel()
	r := startRunner(t, long, loopForever("trap 'echo tidied; exit 5' TERM"))
	r.waitForStdout("ready\n")
	r.loseLock()
	r.want(5, "ready\ntidied\n", outcome{code: 5, lost: true}, lostLine)
}

// Processes that ignore SIGTERM are killed, with their children. Package child tests the time of the signal.
func TestLockLossKillsCommand(t *testing.T) {
	t.Parallel()
	for name, times := range map[string]string{"before the deadline": killSoon, "after a force-release": shortWindDown} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := startRunner(t, times, processTree("trap '' TERM"))
			r.waitForTree()
			r.loseLock()
			r.want(137, "ready\nready\nready\n", outcome{code: 137, lost: true}, lostLine)
		})
	}
}

func TestKillTimeLeavesQuarterOfWindDown(t *testing.T) {
	t.Parallel()
	c := child.Command{WindDown: 12 * time.Second}
	began := time.Now()
	for left, want := range map[time.Duration]time.Duration{
		time.Hour:        9 * time.Second,
		12 * time.Second: 9 * time.Second,
		6 * time.Second:  3 * time.Second,
		2 * time.Second:  -time.Second, // immediately
	} {
		if got := c.KillAt(began, began.Add(left)).Sub(began); got != want {
			t.Errorf("with %v until the deadline, SIGKILL is due after %v, want %v", left, got, want)
		}
	}
}

// Children that ignore SIGTERM are killed even if their parent exits.
func TestLockLossKillsChildrenOfExitedCommand(t *testing.T) {
	t.Parallel()
	r := startRunner(t, shortWindDown, "("+processTree("trap '' TERM")+") & exec sleep 100")
	r.waitForTree()
	r.loseLock()
	r.want(143, "ready\nready\nready\n", outcome{code: 143, lost: true}, lostLine)
}

// If the loss is detected too late for a wind-down, the command is killed without SIGTERM.
func TestLateLockLossSkipsSIGTERM(t *testing.T) {
	t.Parallel()
	for name, left := range map[string]string{"after the deadline": "-1s", "in the last quarter": "14m"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := startRunner(t, "1h,"+left, processTree("trap 'echo terminated' TERM"))
			r.waitForTree()
			r.loseLock()
			r.want(137, "ready\nready\nready\n", outcome{code: 137, lost: true}, lostLine)
		})
	}
}

// A suspended command is resumed so that it receives SIGTERM, and is killed if it ignores it.
func TestLockLossStopsSuspendedCommand(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		traps, times string
		code         int
	}{
		{"trap 'exit 5' TERM", long, 5},
		{"trap '' TERM", killSoon, 137},
	} {
		t.Run(tc.traps, func(t *testing.T) {
			t.Parallel()
			r := startRunner(t, tc.times, "echo pid $$; "+loopForever(tc.traps))
			r.waitForStdout("ready\n")
			pid := pids(r.stdout.String())[0]
			if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
				t.Fatal(err)
			}
			r.loseLock()
			r.want(tc.code, "ready\n", outcome{code: tc.code, lost: true}, lostLine)
		})
	}
}

// Processes that remain in the command's group still work under the lock, so they are stopped before
// the release. The exit code is the command's.
func TestLeftoverProcessesAreStoppedBeforeRelease(t *testing.T) {
	t.Parallel()
	check := func(t testing.TB, traps, times, want string) {
		r := startRunner(t, times, "("+processTree(traps)+") & read line; exit 3")
		r.waitForTree()
		r.stdin.Close()
		r.want(3, want, outcome{code: 3}, leftoversLine)
	}
	t.Run("SIGTERM handled", func(t *testing.T) {
		t.Parallel()
		check(t, "trap 'echo terminated; exit' TERM", long, "ready\nready\nready\nterminated\nterminated\nterminated\n")
	})
	t.Run("SIGTERM ignored", func(t *testing.T) {
		t.Parallel()
		check(t, "trap '' TERM", shortWindDown, "ready\nready\nready\n")
	})
}

// If the lock expires while leftover processes are being stopped, it counts as lost, because they were
// still working.
func TestLockLossWhileStoppingLeftoversIsReported(t *testing.T) {
	t.Parallel()
	r := startRunner(t, "1h,-1s", "("+processTree("trap 'echo terminated' TERM")+") & read line; exit 0")
	r.waitForTree()
	r.stdin.Close()
	testutil.Until(t, "the leftover processes have received SIGTERM", func() bool { return strings.Count(r.stdout.String(), "terminated\n") == 3 })
	r.loseLock()
	r.want(0, "ready\nready\nready\nterminated\nterminated\nterminated\n", outcome{lost: true}, leftoversLine, lostLine)
}

// The command is stopped even if the reader of the runner's stderr has exited.
func TestLockLossStopsCommandWithBrokenStderr(t *testing.T) {
	t.Parallel()
	stderr, theirs := pipe(t)
	stderr.Close()
	r := startRunnerWith(t, theirs, killSoon, "sh", "-c", processTree("trap '' TERM"))
	theirs.Close()
	r.waitForTree()
	r.loseLock()
	if got := r.result(); got.code != 137 {
		t.Errorf("exit code is %d, want 137", got.code)
	}
	r.wantGone()
}
