package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
)

// stubbornJob is a script whose processes ignore SIGTERM, and print "pid N" and "ready" when they run. Besides the
// shell, there are a child, an orphan and a child in another process group.
const stubbornJob = `trap '' TERM HUP TSTP; echo pid $$; echo ready
	work='trap "" TERM HUP TSTP; echo pid $$; echo ready; exec sleep 120'
	sh -c "$work" & (sh -c "$work" &); timeout 120 sh -c "$work" & wait`

const stubbornProcesses = 4

// A nest is a job under nested lock commands.
type nest struct {
	*lockProcess          // the outermost
	names        []string // outermost first
	overlaps     []chan error
}

// A level describes a nested lock command.
type level struct {
	flags []string
	// via is the script that runs it as "$@". The default is to run it without a shell in between.
	via string
}

const (
	viaShell      = `trap : TERM; "$@"; exit $?`
	viaJobControl = `exec bash -mc '"$@"; exit $?' bash "$@"`
)

var hourLease = []string{"--ttl", "1h"}

// startNest starts the job, and queues a waiter for each lock, which checks at its grant that the job is gone.
func (l *locks) startNest(name, job string, flags []string, levels ...level) *nest {
	l.t.Helper()
	n := &nest{names: []string{name + "/0"}}
	args := slices.Concat([]string{"lock", n.names[0]}, flags, []string{"--"})
	for i, inner := range levels {
		n.names = append(n.names, fmt.Sprint(name, "/", i+1))
		if inner.via != "" {
			args = append(args, "sh", "-c", inner.via, "sh")
		}
		args = slices.Concat(args, []string{os.Args[0], "lock", n.names[i+1]}, inner.flags, []string{"--"})
	}
	file := filepath.Join(l.t.TempDir(), "file")
	p := prepare(l.t, nil, []string{"FILE=" + file, endpointsEnv + "=" + l.endpoints}, append(args, "sh", "-c", job)...)
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	p.begin()
	n.lockProcess = &lockProcess{p, file}
	p.waitForStdoutCount("ready\n", stubbornProcesses)
	l.queueWaiters(n)
	return n
}

// queueWaiters queues the waiters whose results [nest.wantNoOverlap] checks.
func (l *locks) queueWaiters(n *nest) {
	all := pids(n.stdout.String())
	ctx := l.t.Context()
	killAfterFailure(l.t, all)
	for _, name := range n.names {
		overlap := make(chan error, 1)
		n.overlaps = append(n.overlaps, overlap)
		go func() {
			next, err := l.Lock(ctx, name, client.LockOptions{Owner: "next"})
			if err == nil {
				if alive := running(all); len(alive) > 0 {
					err = fmt.Errorf("%q was granted while the processes %v of the last holder still ran", name, alive)
				}
				_ = next.Unlock(ctx) // the lock is not used again
			}
			overlap <- err
		}()
	}
}

// wantNoOverlap waits for the next grant of the locks at the given depths.
func (n *nest) wantNoOverlap(depths ...int) {
	n.t.Helper()
	for _, i := range depths {
		if err := testutil.Receive(n.t, "the next grant of "+n.names[i], n.overlaps[i]); err != nil {
			n.t.Error(err)
		}
	}
}

// running returns those of the processes that have not exited.
func running(pids []int) []int {
	return slices.DeleteFunc(slices.Clone(pids), func(pid int) bool {
		state := procStat(pid)[0]
		return state == "gone" || state == "Z" || state == "X"
	})
}

// killAfterFailure kills the processes that a failed test leaves running. They would keep its output pipes open.
func killAfterFailure(t testing.TB, pids []int) {
	t.Cleanup(func() {
		if t.Failed() {
			for _, pid := range running(pids) {
				_ = syscall.Kill(pid, syscall.SIGKILL)
			}
		}
	})
}

func waitUntilGone(t testing.TB, pids []int) {
	t.Helper()
	testutil.Until(t, fmt.Sprintf("the processes %v have exited", pids), func() bool { return len(running(pids)) == 0 })
}

// parentOf returns the parent of a process.
func parentOf(t testing.TB, pid int) int {
	t.Helper()
	parent, err := strconv.Atoi(procStat(pid)[1])
	must(t, err)
	return parent
}

// innermost returns the pid of the lock command that runs the job.
func (n *nest) innermost() int { return parentOf(n.t, pids(n.stdout.String())[0]) }

// watchdogOf returns the pid of a lock command's watchdog. Its command line is empty until its exec has completed, which
// can be after the job has started.
func watchdogOf(t testing.TB, lock int) (pid int) {
	t.Helper()
	testutil.Until(t, fmt.Sprintf("process %d has a watchdog", lock), func() bool {
		all, err := filepath.Glob("/proc/[0-9]*")
		must(t, err)
		return slices.ContainsFunc(all, func(dir string) bool {
			if pid, _ = strconv.Atoi(filepath.Base(dir)); procStat(pid)[1] != strconv.Itoa(lock) {
				return false
			}
			line, _ := os.ReadFile(dir + "/cmdline")
			return strings.HasPrefix(string(line), "sema-watchdog\x00")
		})
	})
	return pid
}

// Whichever lock ends, and however it does, the job is gone before the next grant of any of the locks.
func TestNestedJobStopsBeforeNextGrant(t *testing.T) {
	t.Parallel()
	needPrograms(t, "bash", "timeout")
	l := startLocks(t)
	revoke := func(name string) { shell{t, l.endpoints}.run("revoke", name, "--wait", "0").mustSucceed(t) }

	outer := l.startNest("outer revoked", stubbornJob, safeLease, level{safeLease, ""}, level{safeLease, viaShell})
	revoke(outer.names[0])

	inner := l.startNest("inner revoked", stubbornJob, hourLease, level{safeLease, viaShell})
	revoke(inner.names[1])

	middle := l.startNest("middle revoked", stubbornJob, hourLease, level{safeLease, ""}, level{hourLease, viaJobControl})
	must(t, syscall.Kill(-pids(middle.stdout.String())[0], syscall.SIGSTOP))
	revoke(middle.names[1])

	proxy := startCuttableListener(t, l.endpoints)
	cut := l.startNest("outer lost", stubbornJob, append([]string{"--endpoints", proxy.addr()}, safeLease...), level{hourLease, viaShell})
	proxy.cut()

	// The job ignores SIGTSTP, so it runs on while both lock commands are suspended.
	suspended := l.startNest("suspended", stubbornJob, safeLease, level{hourLease, ""})
	must(t, syscall.Kill(suspended.innermost(), syscall.SIGSTOP))
	suspended.signal(syscall.SIGSTOP)

	innerSuspended := l.startNest("inner suspended", stubbornJob, hourLease, level{safeLease, viaShell})
	lock := innerSuspended.innermost()
	must(t, syscall.Kill(lock, syscall.SIGSTOP))

	// Only the child in another group survives the SIGTERM that the inner command forwards.
	const yieldingJob = `trap 'exit 0' TERM; for i in 1 2 3; do echo pid $$; echo ready; done
		timeout 120 sh -c 'trap "" TERM; echo pid $$; echo ready; exec sleep 120' & wait`
	yielding := l.startNest("job exits", yieldingJob, safeLease, level{[]string{"--ttl", "1h", "--wind-down", "200ms"}, ""})
	revoke(yielding.names[0])

	yielding.wantNoOverlap(0, 1)
	outer.wantNoOverlap(0, 1, 2)
	inner.wantNoOverlap(0, 1)
	middle.wantNoOverlap(0, 1)
	cut.wantNoOverlap(0)
	suspended.wantNoOverlap(0)
	suspended.signal(syscall.SIGCONT)
	innerSuspended.wantNoOverlap(1)
	must(t, syscall.Kill(lock, syscall.SIGCONT))
	innerSuspended.wantNoOverlap(0)
	for _, n := range []*nest{yielding, outer, inner, middle, cut, suspended, innerSuspended} {
		if got := n.result(); got.code != exitLost {
			t.Errorf("%s: exit code is %d, want %d", n.names[0], got.code, exitLost)
		}
	}
}

// The outer command does not release its lock while the job of a nested one runs, even without a watchdog, as with a
// nested command of an older release.
func TestOuterLockOutlastsNestedJob(t *testing.T) {
	t.Parallel()
	needPrograms(t, "timeout")
	l := startLocks(t)
	outer := []string{"--ttl", "1h", "--wind-down", "200ms"}

	killed := l.startNest("inner killed", stubbornJob, outer, level{hourLease, viaShell})
	lock := killed.innermost()
	must(t, syscall.Kill(watchdogOf(t, lock), syscall.SIGKILL))
	must(t, syscall.Kill(lock, syscall.SIGKILL))
	killed.wantNoOverlap(0)

	const inBackground = `exec 3<&0; "$@" <&3 & while [ ! -e "$FILE" ]; do sleep 0.03; done`
	left := l.startNest("inner left behind", stubbornJob, outer, level{hourLease, inBackground})
	left.createFile()
	left.wantNoOverlap(0)
	if a, b := killed.result().code, left.result().code; a != 137 || b != exitOK {
		t.Errorf("exit codes are %d and %d, want 137 and 0", a, b)
	}
}

// The job of a nested command gets one SIGTERM, and the time to handle it.
func TestNestedJobReceivesSIGTERMOnce(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	dir := t.TempDir()
	r := startRunnerOf(t, long, "env", asSemanode, os.Args[0], "lock", "job", "--endpoints", l.endpoints, "--", "sh", "-c",
		"trap 'echo terminated' TERM; "+waitForFile+"sleep 0.1; exit 5", "sh", filepath.Join(dir, "file"))
	r.waitForStdout("ready\n")
	r.loseLock()
	r.waitForStdout("terminated\n")
	must(t, os.WriteFile(filepath.Join(dir, "file"), nil, 0o600))
	r.want(5, "ready\nterminated\n", outcome{code: 5, lost: true}, lostLine)
	l.wantFree("job")
}

// The locks have a TTL of an hour, so only the end of the process can stop the job.
func TestKilledLockStopsJob(t *testing.T) {
	t.Parallel()
	needPrograms(t, "bash", "timeout")
	l := startLocks(t)
	for name, tc := range map[string]struct {
		levels []level
		target int // 1 for the process, -1 for its group
	}{
		"alone":          {nil, 1},
		"with its group": {nil, -1},
		"nested":         {[]level{{hourLease, viaJobControl}, {hourLease, ""}}, 1},
	} {
		n := l.startNest(name, stubbornJob, hourLease, tc.levels...)
		must(t, syscall.Kill(tc.target*n.cmd.Process.Pid, syscall.SIGKILL))
		waitUntilGone(t, pids(n.stdout.String()))
	}
}

// The kernel kills the command's group even if the watchdog was killed first.
func TestKilledLockStopsGroupWithoutWatchdog(t *testing.T) {
	t.Parallel()
	r := startRunner(t, long, processTree("trap '' TERM HUP"))
	r.waitForTree()
	killAfterFailure(t, pids(r.stdout.String()))
	must(t, syscall.Kill(watchdogOf(t, r.cmd.Process.Pid), syscall.SIGKILL))
	r.waitForStderr("the watchdog has exited")
	r.signal(syscall.SIGKILL)
	waitUntilGone(t, pids(r.stdout.String()))
}

// On a terminal, the command shares the group of its pipeline. The other processes of that group are not killed.
func TestKilledLockSparesRestOfPipeline(t *testing.T) {
	t.Parallel()
	needPrograms(t, "timeout")
	// The last child can be recognized only by its parent.
	job := strings.Replace(stubbornJob, "& wait", `& env -i sh -c "$work" & wait`, 1)
	s := startSession(t, long, "bash", "-c", `"$RUN" sh -c "$0" | (cat; echo the other end lives); echo so does the script`, job)
	s.waitForStdoutCount("ready\r\n", stubbornProcesses+1)
	all := pids(s.stdout.String())
	killAfterFailure(t, all)
	must(t, syscall.Kill(parentOf(t, all[0]), syscall.SIGKILL))
	waitUntilGone(t, all)
	s.waitForLine("the other end lives")
	s.waitForLine("so does the script")
}

// A command can start a daemon. One in another session survives everything, and one in another group survives a normal
// exit.
func TestDetachedProcessesOutliveLock(t *testing.T) {
	t.Parallel()
	needPrograms(t, "setsid")
	for name, tc := range map[string]struct {
		detach string
		end    func(*runner)
	}{
		"group, exit":     {inNewGroup, func(r *runner) { r.stdin.Close() }},
		"session, exit":   {"setsid", func(r *runner) { r.stdin.Close() }},
		"session, loss":   {"setsid", func(r *runner) { r.loseLock() }},
		"session, killed": {"setsid", func(r *runner) { r.signal(syscall.SIGKILL) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := startRunner(t, long, `exec 4>&1 >/dev/null 2>&1; exec 5>"$1/pid"; `+
				tc.detach+` sh -c 'echo $$ >&5; exec sleep 120' 4>&- & `+
				`until [ -s "$1/pid" ]; do sleep 0.03; done; echo pid $(cat "$1/pid") >&4; echo ready >&4; read line`)
			r.waitForStdout("ready\n")
			daemon := pids(r.stdout.String())
			watchdog := watchdogOf(t, r.cmd.Process.Pid)
			tc.end(r)
			r.result()
			waitUntilGone(t, []int{watchdog})
			if len(running(daemon)) == 0 {
				t.Fatal("the daemon was stopped")
			}
			must(t, syscall.Kill(daemon[0], syscall.SIGKILL))
		})
	}
}

// A shell that execs the lock command leaves it children that are not part of the job.
func TestInheritedChildrenOutliveLock(t *testing.T) {
	t.Parallel()
	l := startLocks(t)
	for name, tc := range map[string]struct {
		job  string
		code int
	}{
		"exit":       {"true", exitOK},
		"revocation": {`"$S" revoke revocation --wait 0 >/dev/null; exec sleep 120`, exitLost},
	} {
		// The helper has the variables of another lock, and is in another group than the job.
		script := `SEMA_HOLDS=other/1/me sleep 120 >/dev/null 2>&1 & echo pid $!; exec "$S" lock "$@"`
		p := prepare(t, nil, []string{"S=" + os.Args[0], endpointsEnv + "=" + l.endpoints})
		sh, err := exec.LookPath("sh")
		must(t, err)
		p.cmd.Path = sh
		p.cmd.Args = slices.Concat([]string{"sh", "-c", script, "sh", name}, shortLease, []string{"--", "sh", "-c", tc.job})
		p.begin()
		got := p.result()
		helper := running(pids(got.stdout))
		if got.code != tc.code || len(helper) != 1 {
			t.Errorf("%s: got exit code %d and the running helpers %v, want %d and one: %s", name, got.code, helper, tc.code, got.stderr)
		}
		for _, pid := range helper {
			must(t, syscall.Kill(pid, syscall.SIGKILL))
		}
	}
}

// In a shared group the command is not a group leader, so setsid moves the command itself to a new session.
func TestCommandInOwnSessionReceivesSignals(t *testing.T) {
	t.Parallel()
	needPrograms(t, "setsid")
	s := startSession(t, long, "bash", "-c", `"$RUN" setsid sh -c "$0" | cat; echo script ended`,
		`trap 'echo terminated; exit' TERM; echo pid $$; echo ready; sleep 120 & wait`)
	s.waitForStdoutCount("ready\r\n", 1)
	job := pids(s.stdout.String())
	killAfterFailure(t, job)
	must(t, syscall.Kill(parentOf(t, job[0]), syscall.SIGTERM))
	s.waitForLine("terminated")
	s.waitForLine("script ended")
}
