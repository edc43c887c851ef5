package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/semanode/sema/cmd/semanode/internal/cli"
	"github.com/semanode/sema/internal/testutil"
)

// process is a running semanode.
type process struct {
	t              testing.TB
	args           string
	cmd            *exec.Cmd
	stdout, stderr testutil.Buffer
	done           chan struct{} // closed when the process has exited
}

// start starts semanode. At the end of the test it is killed if it still runs.
func start(t testing.TB, args ...string) *process {
	t.Helper()
	return startEnv(t, nil, args...)
}

func startEnv(t testing.TB, env []string, args ...string) *process {
	t.Helper()
	return startWith(t, nil, env, args...)
}

// startWith starts semanode with additional environment entries. If by is not empty, it is a wrapper
// command that receives semanode's command line as its last arguments.
func startWith(t testing.TB, by, env []string, args ...string) *process {
	t.Helper()
	p := prepare(t, by, env, args...)
	p.begin()
	return p
}

// prepare returns a process that is not started yet.
func prepare(t testing.TB, by, env []string, args ...string) *process {
	testutil.Slow(t)
	p := &process{t: t, args: strings.Join(args, " "), done: make(chan struct{})}
	line := slices.Concat(by, []string{os.Args[0]}, args)
	p.cmd = exec.Command(line[0], line[1:]...)
	p.cmd.Env = append(os.Environ(), asSemanode, "TMPDIR="+dataDir(t))
	p.cmd.Env = append(p.cmd.Env, env...)
	p.cmd.Stdout = &p.stdout
	p.cmd.Stderr = &p.stderr
	return p
}

func (p *process) begin() {
	p.t.Helper()
	stdin, err := p.cmd.StdinPipe()
	if err != nil {
		p.t.Fatal(err)
	}
	if err := p.cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	go func() {
		defer close(p.done)
		_ = p.cmd.Wait() // the result is in ProcessState
		stdin.Close()
	}()
	p.t.Cleanup(p.end)
}

// brokenPipe returns a pipe whose reading end is closed.
func brokenPipe(t testing.TB) *os.File {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	r.Close()
	t.Cleanup(func() { w.Close() })
	return w
}

// end kills the process and logs its output if the test has failed.
func (p *process) end() {
	_ = p.cmd.Process.Kill()
	<-p.done
	if strings.Contains(p.stderr.String(), "DATA RACE") {
		p.t.Errorf("data race in semanode %s", p.args)
	}
	if p.t.Failed() {
		p.t.Logf("semanode %s\nstdout:\n%sstderr:\n%s", p.args, p.stdout.String(), p.stderr.String())
	}
}

func (p *process) signal(sig os.Signal) {
	p.t.Helper()
	if err := p.cmd.Process.Signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
		p.t.Fatalf("signal %v: %v", sig, err)
	}
}

// kill kills the process and waits for it to exit.
func (p *process) kill() {
	p.t.Helper()
	p.signal(syscall.SIGKILL)
	<-p.done
}

// waitForStdout waits until the process has written text to stdout.
func (p *process) waitForStdout(text string) {
	p.t.Helper()
	p.waitForOutput(&p.stdout, text, 1)
}

// waitForStderr waits until the process has written text to stderr.
func (p *process) waitForStderr(text string) {
	p.t.Helper()
	p.waitForOutput(&p.stderr, text, 1)
}

// waitForStdoutCount waits until the process has written text to stdout n times.
func (p *process) waitForStdoutCount(text string, n int) {
	p.t.Helper()
	p.waitForOutput(&p.stdout, text, n)
}

func (p *process) waitForOutput(to *testutil.Buffer, text string, n int) {
	p.t.Helper()
	testutil.Until(p.t, "semanode "+p.args+" prints "+text, func() bool {
		select {
		case <-p.done:
			if strings.Count(to.String(), text) < n {
				p.t.Fatalf("semanode %s exited without printing %q", p.args, text)
			}
		default:
		}
		return strings.Count(to.String(), text) >= n
	})
}

// result is the exit code and output of a command.
type result struct {
	code           int
	stdout, stderr string
}

// result waits for the process to exit.
func (p *process) result() result {
	p.t.Helper()
	testutil.Receive(p.t, "the exit of semanode "+p.args, p.done)
	return result{p.cmd.ProcessState.ExitCode(), p.stdout.String(), p.stderr.String()}
}

// stop sends SIGTERM and checks that the process exits with code 0. Nodes log asynchronously, so their log is complete
// only in the result.
func (p *process) stop() result {
	p.t.Helper()
	p.signal(syscall.SIGTERM)
	r := p.result()
	if r.code != exitOK {
		p.t.Errorf("exit code after SIGTERM is %d, want 0", r.code)
	}
	return r
}

// semanode runs a command to completion, in the test process if possible. Commands with process-wide
// effects get their own process: lock reaps any child, bench changes GOMAXPROCS, and servers redirect
// global loggers.
func semanode(t testing.TB, args ...string) result {
	t.Helper()
	if len(args) > 0 && slices.Contains([]string{"lock", "bench", "serve", "redis-gateway", "dev", "demo"}, args[0]) {
		return start(t, args...).result()
	}
	return runInProcess(t, nil, args...)
}

// needPrograms skips the test if one of the programs is not installed.
func needPrograms(t testing.TB, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			testutil.Missing(t, "TOOLS", "%s is not installed", name)
		}
	}
}

// runInProcess runs a command in the test process, with env as its environment.
func runInProcess(t testing.TB, env map[string]string, args ...string) result {
	t.Helper()
	var stdout, stderr bytes.Buffer
	code := cli.Run(t.Context(), append([]string{"semanode"}, args...), strings.NewReader(""), &stdout, &stderr, func(name string) string { return env[name] })
	return result{code, stdout.String(), stderr.String()}
}

// runWithStreams runs a command in the test process with the given context, stdin and stderr.
func runWithStreams(ctx context.Context, stdin io.Reader, stderr io.Writer, args ...string) (r result) {
	var stdout testutil.Buffer
	r.code = cli.Run(ctx, append([]string{"semanode"}, args...), stdin, &stdout, stderr, func(string) string { return "" })
	r.stdout = stdout.String()
	if text, ok := stderr.(*testutil.Buffer); ok {
		r.stderr = text.String()
	}
	return r
}

// testContext returns a context that keeps a call from hanging the test.
func testContext(t testing.TB) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	t.Cleanup(cancel)
	return ctx
}
