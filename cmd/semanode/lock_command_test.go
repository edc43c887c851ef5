//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/child"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/internal/testutil"
)

// asRunner is an environment variable that turns the test binary into a runner: it runs its arguments
// as semanode lock does, but under a [fakeLease] instead of a real lock. The value is a list of
// durations: the wind-down, the time left until the deadline when the lock is lost, and optionally the
// time left at the start.
const asRunner = "SEMA_TEST_RUNNER"

func init() {
	if times, ok := os.LookupEnv(asRunner); ok {
		os.Exit(runnerMain(times))
	}
}

// outcome is a [child.Outcome] in the form that the runner prints.
type outcome struct {
	code       int
	lost, left bool
}

func runnerMain(times string) int {
	ctx, stop := exit.WithInterrupt(context.Background())
	defer stop()
	all := strings.Split(times+",1h", ",")
	windDown := mustParse(all[0])
	left := mustParse(all[1])
	before := mustParse(all[2])
	hold := newFakeLease(before, left)
	signals, release := child.TakeSignals(ctx)
	defer release()
	messages := output.NewNotifier(os.Stderr)
	defer messages.Flush()
	path, err := child.LookPath(os.Args[1])
	if err == nil {
		c := child.Command{Path: path, Args: os.Args[1:], Env: os.Environ(), Files: []uintptr{0, 1, 2}, WindDown: windDown,
			Report: func(line string) { messages.Println("report: " + line) }}
		c.Env = slices.DeleteFunc(c.Env, func(entry string) bool { return strings.HasPrefix(entry, asRunner) })
		var end child.Outcome
		if end, err = c.Run(hold, signals); err == nil {
			messages.Println(fmt.Sprintf("ended: %+v", outcome{end.Code, end.Lost, end.Survivors}))
			if c.CtrlC {
				messages.Flush()
				child.Reraise(&exit.Error{Signal: syscall.SIGINT})
			}
			return end.Code
		}
	}
	messages.Println(fmt.Sprint("error: ", err))
	return exit.Code(err)
}

func mustParse(text string) time.Duration {
	d, err := time.ParseDuration(text)
	if err != nil {
		panic(err)
	}
	return d
}

// fakeLease is lost when the test closes the pipe at file descriptor 3.
type fakeLease struct {
	ctx      context.Context
	mu       sync.Mutex
	deadline time.Time
}

func newFakeLease(before, left time.Duration) *fakeLease {
	ctx, lose := context.WithCancelCause(context.Background())
	f := &fakeLease{ctx: ctx, deadline: time.Now().Add(before)}
	syscall.CloseOnExec(3)
	go func() {
		_, _ = io.Copy(io.Discard, os.NewFile(3, "tenure"))
		f.mu.Lock()
		defer f.mu.Unlock() // the new deadline is never visible without the loss
		f.deadline = time.Now().Add(left)
		lose(sema.ErrLost)
	}()
	return f
}

func (f *fakeLease) Context() context.Context { return f.ctx }

func (f *fakeLease) Deadline() time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.deadline
}

// runner is a process that supervises a command. See [asRunner].
type runner struct {
	*process
	stdin *os.File // the script's standard input
	hold  *os.File
}

// startRunner starts a runner for a shell script. The script's $1 is a temporary directory.
func startRunner(t testing.TB, times, script string) *runner {
	t.Helper()
	return startRunnerOf(t, times, "sh", "-c", script, "sh", t.TempDir())
}

func startRunnerOf(t testing.TB, times string, args ...string) *runner {
	t.Helper()
	return startRunnerWith(t, nil, times, args...)
}

// startRunnerWith starts a runner. If stderr is not nil, the runner writes there.
func startRunnerWith(t testing.TB, stderr *os.File, times string, args ...string) *runner {
	t.Helper()
	testutil.Slow(t)
	r := &runner{process: &process{t: t, args: strings.Join(args, " "), done: make(chan struct{})}}
	childLease, hold := pipe(t)
	childStdin, stdin := pipe(t)
	r.stdin = stdin
	r.hold = hold
	r.cmd = exec.Command(os.Args[0], args...)
	r.cmd.Env = append(os.Environ(), asRunner+"="+times)
	r.cmd.Stdin = childStdin
	r.cmd.Stdout = &r.stdout
	r.cmd.Stderr = &r.stderr
	if stderr != nil {
		r.cmd.Stderr = stderr
	}
	r.cmd.ExtraFiles = []*os.File{childLease}
	r.begin()
	childLease.Close()
	childStdin.Close()
	return r
}

// begin starts the process. It is killed at the end of the test.
func (r *runner) begin() {
	r.t.Helper()
	r.cmd.WaitDelay = testutil.Timeout // leftover processes may keep stdout open
	if err := r.cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
	go func() {
		defer close(r.done)
		_ = r.cmd.Wait()
	}()
	r.t.Cleanup(func() {
		r.hold.Close() // also stops a command that is still running
		r.end()
	})
}

func pipe(t testing.TB) (theirs, ours *os.File) {
	t.Helper()
	theirs, ours, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ours.Close() })
	return theirs, ours
}

// loseLock makes the runner lose its lock.
func (r *runner) loseLock() {
	r.t.Helper()
	must(r.t, r.hold.Close())
}

// want waits for the runner to exit and checks its exit code, output, outcome and messages. It also
// calls wantGone.
func (r *runner) want(code int, stdout string, end outcome, messages ...string) {
	r.t.Helper()
	got := r.result()
	if got.code != code || withoutPids(got.stdout) != stdout {
		r.t.Errorf("want code %d and %q, got code %d and %q", code, stdout, got.code, withoutPids(got.stdout))
	}
	lines := fmt.Sprintf("ended: %+v\n", end)
	for _, line := range slices.Backward(messages) {
		lines = "report: " + line + "\n" + lines
	}
	if stderr := runnerOutput(got.stderr); stderr != lines {
		r.t.Errorf("want %q on stderr, got %q", lines, stderr)
	}
	r.wantGone()
}

// wantGone checks that every process that printed "pid N" has exited.
func (r *runner) wantGone() {
	r.t.Helper()
	for _, pid := range pids(r.stdout.String()) {
		if err := syscall.Kill(pid, 0); !errors.Is(err, syscall.ESRCH) {
			r.t.Errorf("process %d still exists: %v", pid, err)
		}
	}
}

// pids returns the PIDs from the "pid N" lines of stdout.
func pids(stdout string) (all []int) {
	for line := range strings.Lines(stdout) {
		if text, ok := strings.CutPrefix(strings.TrimSpace(line), "pid "); ok {
			if pid, err := strconv.Atoi(text); err == nil {
				all = append(all, pid)
			}
		}
	}
	return all
}

// withoutPids removes the "pid N" lines from stdout.
func withoutPids(stdout string) string {
	var b strings.Builder
	for line := range strings.Lines(stdout) {
		if !strings.HasPrefix(line, "pid ") {
			b.WriteString(line)
		}
	}
	return b.String()
}

// runnerOutput returns what the runner wrote to stderr, without the shell's messages about signals.
func runnerOutput(stderr string) string {
	var b strings.Builder
	for line := range strings.Lines(stderr) {
		if strings.HasPrefix(line, "report: ") || strings.HasPrefix(line, "ended: ") || strings.HasPrefix(line, "error: ") {
			b.WriteString(line)
		}
	}
	return b.String()
}

const (
	lostLine      = "lock lost: stopping the command"
	leftoversLine = "command exited but left processes running: stopping them before releasing the lock"
	// long is a wind-down that is longer than any test, so SIGKILL never follows SIGTERM.
	long = "1h,1h,24h"
	// killSoon makes the runner send SIGKILL 200 ms after the loss, and wait for the processes without a limit.
	killSoon = "1h,15m200ms"
	// shortWindDown makes the runner send SIGKILL 300 ms after SIGTERM, however late that was.
	shortWindDown = "400ms,1h"
)

// The exit code is that of the command, as a shell reports it.
func TestCommandExitCodeIsPassedThrough(t *testing.T) {
	t.Parallel()
	for script, code := range map[string]int{"true": 0, "exit 1": 1, "exit 75": 75, "exit 255": 255,
		"kill -TERM $$": 143} {
		t.Run(script, func(t *testing.T) {
			t.Parallel()
			startRunner(t, long, script).want(code, "", outcome{code: code})
		})
	}
	startRunner(t, long, "kill -KILL $$").want(137, "", outcome{code: 137}, "command terminated by signal 9 (killed)") // as a shell would report it
}

// A program that is missing or not executable results in the same exit code as in a shell.
func TestCommandThatCannotStartHasShellExitCode(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(name, text string, mode os.FileMode) string {
		path := filepath.Join(dir, name)
		writeProgram(t, path, text)
		must(t, os.Chmod(path, mode))
		return path
	}
	for _, tc := range []struct {
		name, path string
		code       int
		want       string
	}{
		{"not in the path", "no-such-program", exitNotFound, "error: no-such-program: executable file not found"},
		{"a variable", "A=1", exitNotFound, "sh -c"},
		{"several commands", "cd /; ls", exitNotFound, "sh -c"},
		{"a builtin", "cd", exitNotFound, "sh -c"},
		{"flag with a typographic dash", "–wait", exitNotFound, "write --wait"},
		{"no such file", dir + "/none", exitNotFound, "error: " + dir + "/none: no such file"},
		{"no such interpreter", write("script", "#!"+dir+"/none\n", 0o755), exitNotFound, "no such file"},
		{"a directory", dir, exitNotExecutable, "cannot execute " + dir + ": is a directory"},
		{"not executable", write("plain", "#!/bin/sh\n", 0o644), exitNotExecutable, "cannot execute " + dir + "/plain: permission denied"},
		{"unknown format", write("text", "some text", 0o755), exitNotExecutable, "cannot execute " + dir + "/text: exec format error"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := startRunnerOf(t, long, tc.path).result()
			if r.code != tc.code {
				t.Errorf("exit code is %d, want %d", r.code, tc.code)
			}
			expectContains(t, r.stderr, tc.want)
		})
	}
}

// The command inherits the runner's standard files directly, not through pipes.
func TestCommandInheritsStandardFiles(t *testing.T) {
	t.Parallel()
	r := startRunner(t, long, "cat; echo to stderr >&2; exit 3")
	if _, err := r.stdin.WriteString("to stdout\n"); err != nil {
		t.Fatal(err)
	}
	r.stdin.Close()
	got := r.result()
	if want := "to stderr\nended: {code:3 lost:false left:false}\n"; got.code != 3 || got.stdout != "to stdout\n" || got.stderr != want {
		t.Errorf("got %+v", got)
	}
}

// Every signal is forwarded to the whole process group, and the runner does not exit before the
// command.
func TestSignalsAreForwardedToCommand(t *testing.T) {
	t.Parallel()
	for name, sig := range map[string]syscall.Signal{"INT": syscall.SIGINT, "TERM": syscall.SIGTERM, "HUP": syscall.SIGHUP,
		"QUIT": syscall.SIGQUIT, "USR1": syscall.SIGUSR1, "USR2": syscall.SIGUSR2, "WINCH": syscall.SIGWINCH} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := startRunner(t, long, loopForever("trap 'n=$((n+1)); echo "+name+" $n; test $n -lt 3 || exit 9' "+name))
			r.waitForStdout("ready\n")
			for _, n := range []string{"1", "2", "3"} {
				r.signal(sig)
				r.waitForStdout(name + " " + n + "\n")
			}
			r.want(9, fmt.Sprintf("ready\n%[1]s 1\n%[1]s 2\n%[1]s 3\n", name), outcome{code: 9})
		})
	}
	t.Run("to children", func(t *testing.T) {
		t.Parallel()
		r := startRunner(t, long, "trap : USR1; ("+loopForever("trap 'echo child; exit' USR1")+") & wait $!; wait $!; exit 4")
		r.waitForStdout("ready\n")
		r.signal(syscall.SIGUSR1)
		r.want(4, "ready\nchild\n", outcome{code: 4})
	})
	t.Run("no trap", func(t *testing.T) {
		t.Parallel()
		r := startRunner(t, long, "echo pid $$; echo ready; exec sleep 100")
		r.waitForStdout("ready\n")
		r.signal(syscall.SIGINT)
		r.want(130, "ready\n", outcome{code: 130})
	})
}

// loopForever returns a script that sets traps, prints "ready" and loops forever. It sleeps in short steps
// because a shell runs traps only between commands.
func loopForever(traps string) string {
	return traps + "; echo ready; while :; do sleep 0.05; done"
}

// A signal that arrives between the grant and exec keeps the command from starting.
func TestCommandDoesNotStartAfterInterrupt(t *testing.T) {
	t.Parallel()
	signals := make(chan os.Signal, 2)
	signals <- syscall.SIGWINCH
	signals <- syscall.SIGTERM
	c := child.Command{Path: "/no/such/program", Args: []string{"program"}}
	_, err := c.Run(&fakeLease{ctx: t.Context()}, signals)
	if want := (child.Interruption{Signal: syscall.SIGTERM}); !errors.Is(err, want) || c.Started {
		t.Errorf("got %v, started: %v; want %v", err, c.Started, want)
	}
}
