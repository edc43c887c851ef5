package main

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// wrappedJob is a script that exits at SIGTERM and leaves its step running. The step has no environment to be
// recognized by.
const wrappedJob = `env -i sh -c 'trap "" TERM HUP; echo pid $$; echo ready; exec sleep 120'; echo done`

// suNobody is a wrapper that takes a script as its last argument.
const suNobody = "su -s /bin/sh nobody -c"

const survivorsLine = "processes of the command are still running without the lock: "

func needWrappers(t *testing.T) {
	t.Helper()
	testutil.Long(t)
	if os.Geteuid() != 0 {
		testutil.Missing(t, "ROOT", "su, runuser and sudo need root")
	}
	needPrograms(t, "su", "runuser", "sudo", "script", "timeout", "flock", "xargs", "setpriv", "setsid", "unshare")
}

// startWrapped runs semanode through the command line by, and waits until [wrappedJob] runs. It also returns the pid of
// semanode. On a terminal, a script calls it, so that the command shares the script's group.
func startWrapped(t *testing.T, onTerminal bool, by string, args []string) (_ *process, lock int) {
	t.Helper()
	line := append([]string{"sh", "-c", `echo $$; exec "$@"`, "sh"}, strings.Fields(by)...)
	if onTerminal {
		line = append([]string{"sh", "-c", `"$@"; read line`, "sh"}, line...)
	}
	p := prepare(t, line, []string{"SHELL=/bin/sh"}, args...)
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: onTerminal, Ctty: 3}
	if onTerminal {
		keyboard, screen := openTerminalPair(t)
		t.Cleanup(func() { keyboard.Close() })
		defer screen.Close()
		p.cmd.ExtraFiles = []*os.File{screen}
	}
	p.begin()
	p.waitForStdout("ready")
	_, err := fmt.Sscan(p.stdout.String(), &lock)
	must(t, err)
	return p, lock
}

// killAtEnd kills a running process when the test ends.
func killAtEnd(t *testing.T, pid int) {
	t.Helper()
	p, err := os.FindProcess(pid)
	must(t, err)
	t.Cleanup(func() { _ = p.Kill() }) // it may have exited
}

func TestWrappedJobStopsBeforeNextGrant(t *testing.T) {
	needWrappers(t)
	t.Parallel()
	cluster := startLocks(t)
	for _, w := range []struct {
		name, wrapper string
		restrict      string // runs the lock command without the permission to signal the job
	}{
		{name: "su", wrapper: suNobody},
		{name: "runuser", wrapper: "runuser -s /bin/sh nobody -c"},
		{name: "sudo", wrapper: "sudo -n -u nobody sh -c"},
		{name: "script", wrapper: "script -q /dev/null -c"},
		{name: "timeout", wrapper: "timeout 120 sh -c"},
		{name: "flock", wrapper: "flock -s /dev/null -c"},
		{name: "xargs", wrapper: "xargs -P 2 -a /dev/null sh -c"},
		{name: "no permission", wrapper: suNobody, restrict: "setpriv --bounding-set -kill --inh-caps -kill"},
	} {
		for _, event := range []string{"loss", "maximum hold time", "killed"} {
			for _, layout := range []string{"alone", "nested", "nested on a terminal"} {
				t.Run(w.name+"/"+event+"/"+layout, func(t *testing.T) {
					t.Parallel()
					l := &locks{t, cluster.node, cluster.endpoints, cluster.Client}
					proxy := startCuttableListener(t, l.endpoints)
					names := []string{t.Name()}
					lease := []string{"--ttl", "12s", "--wind-down", "6s"}
					args := append([]string{"lock", names[0], "--endpoints", proxy.addr()}, lease...)
					if event == "maximum hold time" {
						args = append(args, "--at-most", "12s")
					}
					if layout != "alone" {
						names = append(names, t.Name()+"/inner")
						args = slices.Concat(args, []string{"sh", "-c", viaShell, "sh", os.Args[0], "lock", names[1], "--endpoints", l.endpoints}, lease)
					}
					args = slices.Concat(args, strings.Fields(w.wrapper), []string{wrappedJob})
					p, lock := startWrapped(t, layout == "nested on a terminal", w.restrict, args)
					n := &nest{lockProcess: &lockProcess{process: p}, names: names}
					step := pids(p.stdout.String())[0]
					killAtEnd(t, step)
					if w.restrict == "" {
						l.queueWaiters(n)
					}
					switch event {
					case "loss":
						proxy.cut()
					case "killed":
						must(t, syscall.Kill(lock, syscall.SIGKILL))
					}
					for depth := range n.overlaps {
						n.wantNoOverlap(depth)
					}
					waitUntilGone(t, []int{lock})
					if w.restrict == "" {
						return
					}
					p.waitForStderr(fmt.Sprintf(`%d "sleep"`, step))
					if event != "killed" {
						p.waitForStderr(fmt.Sprintf("not releasing %q", names[0]))
					}
				})
			}
		}
	}
}

// The TTL is an hour, so only a release could free the lock.
func TestLockIsKeptIfJobMayNotBeSignaled(t *testing.T) {
	needWrappers(t)
	t.Parallel()
	l := startLocks(t)
	p, lock := startWrapped(t, false, "setpriv --bounding-set -kill --inh-caps -kill",
		append(strings.Fields("lock job --ttl 1h --wind-down 200ms --endpoints "+l.endpoints+" "+suNobody), wrappedJob))
	killAtEnd(t, pids(p.stdout.String())[0])
	p.signal(syscall.SIGTERM)
	p.waitForStderr("not releasing")
	waitUntilGone(t, []int{lock})
	if l.get("job").Token == 0 {
		t.Error("the lock was released")
	}
}

func TestForwardedSignalStopsWrappedJob(t *testing.T) {
	needWrappers(t)
	t.Parallel()
	l := startLocks(t)
	for _, sig := range []syscall.Signal{syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGTERM} {
		p, lock := startWrapped(t, false, "env --default-signal", []string{"lock", sig.String(), "--ttl", "1h", "--wind-down", "200ms",
			"--endpoints", l.endpoints, "sh", "-c", "ulimit -c 0; " + suNobody + ` "$0"; :`, wrappedJob})
		step := pids(p.stdout.String())
		killAtEnd(t, step[0])
		p.signal(sig)
		if waitUntilGone(t, []int{lock}); len(running(step)) > 0 {
			t.Errorf("%v: the job has outlived the lock", sig)
		}
	}
}

// After su has exited, only the record of the lock command that signaled it identifies the session.
func TestWatchdogKillsSessionOfExitedWrapper(t *testing.T) {
	needWrappers(t)
	t.Parallel()
	l := startLocks(t)
	lock := func(name string) []string { return []string{"lock", name, "--ttl", "1h", "--endpoints", l.endpoints} }
	for _, args := range [][]string{lock("alone"), slices.Concat(lock("outer"), os.Args[:1], lock("inner"))} {
		p, _ := startWrapped(t, false, "", slices.Concat(args, strings.Fields(suNobody), []string{wrappedJob}))
		step := pids(p.stdout.String())
		killAtEnd(t, step[0])
		su := parentOf(t, parentOf(t, step[0]))
		must(t, syscall.Kill(parentOf(t, su), syscall.SIGTERM))
		waitUntilGone(t, []int{su})
		p.signal(syscall.SIGKILL)
		waitUntilGone(t, step)
	}
}

func TestDaemonsOfWrappersOutliveLock(t *testing.T) {
	needWrappers(t)
	t.Parallel()
	const daemon = `trap "" TERM HUP; echo pid $$; echo ready; exec sleep 120 >/dev/null 2>&1`
	for _, tc := range []struct{ script, events string }{
		{suNobody + ` 'sh -c "$D" & read line'`, "exit"},
		{suNobody + ` 'sh -c "$D"; :' & read line`, "exit"},
		{suNobody + ` 'setsid sh -c "$D" & read line'`, "exit loss killed"},
		{"setsid " + suNobody + ` "$D" & read line`, "loss killed"},
		{`runuser -u nobody -- setsid sh -c "$D"`, "loss killed"},
		{`sudo -n setsid -w sh -c "$D"`, "loss killed"},
	} {
		for event := range strings.FieldsSeq(tc.events) {
			t.Run(tc.script+"/"+event, func(t *testing.T) {
				t.Parallel()
				r := startRunnerOf(t, "200ms,0s", "env", "D="+daemon, "sh", "-c", tc.script) // SIGKILL at once, or runuser would kill its child
				r.waitForStdout("ready")
				pid := pids(r.stdout.String())
				watchdog := watchdogOf(t, r.cmd.Process.Pid)
				killAtEnd(t, pid[0])
				switch event {
				case "exit":
					r.stdin.Close()
				case "loss":
					r.loseLock()
					r.waitForStderr(survivorsLine)
					r.waitForStderr(fmt.Sprintf(` %d "`, pid[0]))
				case "killed":
					r.signal(syscall.SIGKILL)
				}
				waitUntilGone(t, []int{r.cmd.Process.Pid, watchdog})
				if len(running(pid)) == 0 {
					t.Error("the daemon was stopped")
				}
			})
		}
	}
}

// In a script on a terminal, a command is stopped even if /proc does not show it.
func TestHiddenCommandIsStopped(t *testing.T) {
	needWrappers(t)
	t.Parallel()
	if out, err := exec.Command("unshare", "-mpf", "--mount-proc", "true").CombinedOutput(); err != nil {
		testutil.Missing(t, "ROOT", "cannot create private namespaces: %v: %s", err, out)
	}
	for name, prefix := range map[string]string{
		"missing": "mount -t tmpfs none /proc &&",
		"foreign": "",
		// The capability gives access to the test binary. The job is hidden because it has another group.
		"hidepid": "mount -t proc -o hidepid=2 proc /proc && setpriv --reuid 65534 --regid 65534 --clear-groups " +
			"--inh-caps +dac_override,+setgid --ambient-caps +dac_override,+setgid",
	} {
		for _, left := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/left=%v", name, left), func(t *testing.T) {
				t.Parallel()
				job := `sh -c 'trap "echo stopped; exit" TERM; echo ready; while :; do sleep 0.1; done' 2>/dev/null; :`
				if left {
					job = `timeout 120 sh -c 'echo ready; exec sleep 120'; :`
				}
				s := startSession(t, long, "unshare", "-mpf", "--kill-child", "setsid", "-cw", "sh", "-c",
					prefix+` "$RUN" setpriv --regid 65533 --clear-groups sh -c "$0"; :`, job)
				s.waitForLine("ready")
				s.loseLock()
				s.waitForLine(fmt.Sprintf("ended: %+v", outcome{code: 143, lost: true, left: left}))
				if !left {
					s.waitForLine("stopped")
				}
			})
		}
	}
}
