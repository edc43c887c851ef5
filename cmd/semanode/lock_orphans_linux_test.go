package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// Orphaned descendants of the command become children of the runner, so the runner sees them exit even
// if PID 1 does not reap orphans.
func TestRunnerAdoptsOrphans(t *testing.T) {
	t.Parallel()
	r := startRunner(t, long, "(sleep 100 & echo pid $!); echo ready; read line")
	r.waitForStdout("ready\n")
	orphan := pids(r.stdout.String())[0]
	testutil.Until(t, "the runner is the parent of the orphan", func() bool { return procStat(orphan)[1] == strconv.Itoa(r.cmd.Process.Pid) })
	r.stdin.Close()
	r.want(1, "ready\n", outcome{code: 1}, leftoversLine)
}

// The runner reports a process group that survives SIGKILL instead of waiting forever. Here the
// survivor is a zombie whose parent has left the group and never reaps it.
func TestRunnerReportsUnkillableProcessGroup(t *testing.T) {
	needPrograms(t, "setsid")
	t.Parallel()
	r := startRunner(t, "100ms,1h", "(sleep 100 & echo pid $(exec sh -c 'echo $PPID'); exec setsid sleep 100) & read line; exit 3")
	testutil.Until(t, "the parent has left the group", func() bool {
		all := pids(r.stdout.String())
		if len(all) == 0 {
			return false
		}
		sid, _, err := syscall.RawSyscall(syscall.SYS_GETSID, uintptr(all[0]), 0, 0)
		return err == 0 && int(sid) == all[0]
	})
	t.Cleanup(func() { _ = syscall.Kill(pids(r.stdout.String())[0], syscall.SIGKILL) })
	r.stdin.Close()
	testutil.Until(t, "the runner stops waiting", func() bool { return strings.Contains(r.stderr.String(), "ended: ") })
	if got, want := runnerOutput(r.stderr.String()), "report: "+leftoversLine+"\nended: {code:3 lost:false left:true}\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// procStat returns the fields of /proc/PID/stat from the state on. The state is "gone" if there is no
// such process.
func procStat(pid int) []string {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return []string{"gone", ""}
	}
	_, rest, _ := strings.Cut(string(stat), ") ")
	return strings.Fields(rest)
}
