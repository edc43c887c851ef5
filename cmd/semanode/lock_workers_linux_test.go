package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/semanode/sema/internal/lib/text/shellquote"
	"github.com/semanode/sema/internal/testutil"
)

// newSessionArg makes the test binary run a command in a new session and wait for it, as a program that is not a shell.
// The next argument selects the command's output. With "hidden", the command has none, and /proc hides the program's files.
const newSessionArg = "run-in-new-session"

func init() {
	if len(os.Args) < 4 || os.Args[1] != newSessionArg {
		return
	}
	cmd := exec.Command(os.Args[3], os.Args[4:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	var err error
	switch os.Args[2] {
	case "stdout":
		cmd.Stdout = os.Stdout
	case "stderr":
		cmd.Stderr = os.Stderr
	case "pipe":
		cmd.Stdout = new(strings.Builder)
	case "socket":
		var pair [2]int
		pair, err = syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
		cmd.Stdout = os.NewFile(uintptr(pair[0]), "socket")
	case "log":
		cmd.Stdout, err = os.Create(filepath.Join(os.Getenv("D"), "own.log"))
	case "hidden":
		err = unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0)
	}
	if err != nil {
		panic(err)
	}
	_ = cmd.Run() // the tests check only whether the command still runs
	os.Exit(0)
}

// inNewSession returns a prefix for a shell command; see [newSessionArg].
func inNewSession(output string) string {
	return fmt.Sprintf("%s %s %s ", shellquote.Quote(os.Args[0]), newSessionArg, output)
}

// detachedChild is a shell command that writes its pid to $D/pid, and ignores SIGTERM and SIGHUP.
const detachedChild = `sh -c 'trap "" TERM HUP; echo $$ >"$D/pid"; exec sleep 120'`

// waitForDetachedChild returns the pid of [detachedChild], and kills that process when the test ends.
func waitForDetachedChild(t *testing.T, dir string) (pid int) {
	t.Helper()
	testutil.Until(t, "the child has written its pid", func() bool {
		text, _ := os.ReadFile(filepath.Join(dir, "pid"))
		_, err := fmt.Sscan(string(text), &pid)
		return err == nil
	})
	killAtEnd(t, pid)
	return pid
}

// endJobWithChild runs a script that starts [detachedChild] in the background, and ends the job with the given event. It
// returns the child's pid once the lock command and its watchdog have exited.
func endJobWithChild(t *testing.T, script, event string) (pid int) {
	t.Helper()
	dir := t.TempDir()
	script = `exec >"$D/job.log" 2>&1; ` + script + " & read line"
	r := startRunnerOf(t, shortWindDown, "env", "D="+dir, "sh", "-c", script)
	pid = waitForDetachedChild(t, dir)
	watchdog := watchdogOf(t, r.cmd.Process.Pid)
	switch event {
	case "exit":
		r.stdin.Close()
	case "loss":
		r.loseLock()
	case "canceled":
		r.signal(syscall.SIGTERM)
	case "killed":
		r.signal(syscall.SIGKILL)
	}
	waitUntilGone(t, []int{r.cmd.Process.Pid, watchdog})
	return pid
}

func TestWorkerInOwnSessionStopsWithJob(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]string{
		"shared file":        inNewSession("stdout"),
		"shared stderr":      inNewSession("stderr"),
		"pipe":               inNewSession("pipe"),
		"socket":             inNewSession("socket"),
		"worker of a worker": inNewSession("pipe") + inNewSession("stdout"),
	} {
		for _, event := range []string{"loss", "canceled", "killed"} {
			t.Run(name+"/"+event, func(t *testing.T) {
				t.Parallel()
				wantStepRunning(t, endJobWithChild(t, start+detachedChild, event), false)
			})
		}
	}
}

func TestDaemonInOwnSessionOutlivesJob(t *testing.T) {
	t.Parallel()
	needPrograms(t, "setsid")
	for name, start := range map[string]string{
		"own log":          inNewSession("log"),
		"no output":        inNewSession("none"),
		"shared null":      ">/dev/null 2>&1 " + inNewSession("stdout"),
		"child of a shell": "setsid ",
	} {
		for _, event := range []string{"exit", "loss", "canceled", "killed"} {
			t.Run(name+"/"+event, func(t *testing.T) {
				t.Parallel()
				wantStepRunning(t, endJobWithChild(t, start+detachedChild, event), true)
			})
		}
	}
}

// The files of an undumpable process are hidden like those of another user's, unless lock has CAP_SYS_PTRACE.
func TestHiddenSessionIsWorkerUnlessShellStartedIt(t *testing.T) {
	t.Parallel()
	needPrograms(t, "bash", "setsid")
	var withoutPtrace []string
	if os.Geteuid() == 0 {
		needPrograms(t, "setpriv")
		withoutPtrace = strings.Fields("setpriv --bounding-set -sys_ptrace --inh-caps -sys_ptrace")
	}
	l := startLocks(t)
	for name, tc := range map[string]struct {
		start    string
		survives bool
	}{
		"hidden parent":        {inNewSession("hidden"), false},
		"hidden leader":        {inNewSession("none") + inNewSession("hidden"), false},
		"child of a shell":     {"setsid " + inNewSession("hidden"), true},
		"child of hidden bash": {`bash -c 'exec -a -bash "$@"' bash ` + inNewSession("hidden"), true},
	} {
		for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
			t.Run(name+"/"+sig.String(), func(t *testing.T) {
				t.Parallel()
				l := &locks{t, l.node, l.endpoints, l.Client}
				dir := t.TempDir()
				script := "export D=" + shellquote.Quote(dir) + `; exec >"$D/job.log" 2>&1; ` + tc.start + detachedChild + " & wait"
				p := l.lockVia(withoutPtrace, t.Name(), []string{"--ttl", "1h", "--wind-down", "400ms"}, script)
				pid := waitForDetachedChild(t, dir)
				watchdog := watchdogOf(t, p.cmd.Process.Pid)
				p.signal(sig)
				waitUntilGone(t, []int{p.cmd.Process.Pid, watchdog})
				wantStepRunning(t, pid, tc.survives)
			})
		}
	}
}

// A nested lock becomes the parent of its command's daemons, and shares their output.
func TestNestedLockStopsWorkersButNotDaemons(t *testing.T) {
	t.Parallel()
	needPrograms(t, "setsid")
	l := startLocks(t)
	for name, tc := range map[string]struct {
		script   string
		survives bool
	}{
		"worker": {inNewSession("stdout") + detachedChild + " &", false},
		"daemon": {"(setsid " + detachedChild + " &);", true},
	} {
		for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
			t.Run(name+"/"+sig.String(), func(t *testing.T) {
				t.Parallel()
				dir := t.TempDir()
				lock := func(name string) string {
					return shellquote.Quote(os.Args[0]) + " lock " + name + " --ttl 1h --wind-down 400ms --endpoints " + l.endpoints + " -- "
				}
				inner := lock(t.Name()+"/inner") + "sh -c " + shellquote.Quote(tc.script+" echo ready >&3; read line")
				script := `exec 3>&1 >"$D/job.log" 2>&1; exec ` + lock(t.Name()) + inner
				p := prepare(t, []string{"sh", "-c", script}, []string{"D=" + dir})
				p.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
				p.begin()
				pid := waitForDetachedChild(t, dir)
				p.waitForStdout("ready")
				watchdog := watchdogOf(t, p.cmd.Process.Pid)
				p.signal(sig)
				waitUntilGone(t, []int{p.cmd.Process.Pid, watchdog})
				wantStepRunning(t, pid, tc.survives)
			})
		}
	}
}
