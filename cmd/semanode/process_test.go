package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/semanode/sema/cmd/semanode/internal/cli"
)

// asSemanode is a variable that makes the test binary run as semanode. So the tests start real
// processes with exactly the code under test, and with the race detector if the tests use it.
const asSemanode = "SEMA_TEST_PROCESS=1"

// endpointsEnv is spelled out: scripts rely on it.
const endpointsEnv = "SEMANODE_ENDPOINTS"

func TestMain(m *testing.M) {
	if key, value, _ := strings.Cut(asSemanode, "="); os.Getenv(key) == value {
		go func() { // its stdin is a pipe of the tests; it ends when they do
			_, _ = io.Copy(io.Discard, os.Stdin)
			os.Exit(exitFailed)
		}()
		if os.Getenv(holderEnv) != "" {
			os.Exit(holder())
		}
		args := append([]string{"semanode"}, os.Args[1:]...)
		cli.Tune(args)
		os.Exit(cli.Run(context.Background(), args, strings.NewReader(""), os.Stdout, os.Stderr, os.Getenv))
	}
	unignoreSignals()
	setParallelism()
	os.Exit(m.Run())
}

// setParallelism lets twice as many tests run at a time as there are processors, unless -parallel
// says how many. Most tests wait for processes, elections or the end of holds. With the race
// detector they mostly compute.
func setParallelism() {
	flag.Parse()
	given := raceEnabled
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "test.parallel" })
	if !given {
		_ = flag.Set("test.parallel", strconv.Itoa(2*runtime.GOMAXPROCS(0))) // the flag exists
	}
}

// unignoreSignals makes sure that processes of these tests get signals that this process may have
// been started to ignore, as background processes of a shell script ignore Ctrl-C. Ignored signals
// are inherited, handled ones are not. This process still acts as if it ignored them.
func unignoreSignals() {
	for _, sig := range []os.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT} {
		if signal.Ignored(sig) {
			signal.Notify(make(chan os.Signal, 1), sig)
		}
	}
}

// process is a running semanode.
type process struct {
	t              testing.TB
	args           string
	cmd            *exec.Cmd
	stdout, stderr output
	done           chan struct{} // closed when the process has ended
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

// startWith starts semanode with additional variables, through the command by, which gets semanode
// and its arguments at the end.
func startWith(t testing.TB, by, env []string, args ...string) *process {
	t.Helper()
	p := prepare(t, by, env, args...)
	p.begin()
	return p
}

// prepare returns a process that is not started yet.
func prepare(t testing.TB, by, env []string, args ...string) *process {
	p := &process{t: t, args: strings.Join(args, " "), done: make(chan struct{})}
	line := slices.Concat(by, []string{os.Args[0]}, args)
	p.cmd = exec.Command(line[0], line[1:]...)
	p.cmd.Env = append(os.Environ(), asSemanode, endpointsEnv+"=", "TMPDIR="+t.TempDir(),
		"GORACE=atexit_sleep_ms=0") // otherwise the race detector would delay every exit by a second
	p.cmd.Env = append(p.cmd.Env, env...)
	p.cmd.Stdout, p.cmd.Stderr = &p.stdout, &p.stderr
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
		_ = p.cmd.Wait() // the exit code has the result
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

// end kills the process and, if the test failed, shows what it wrote.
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

// kill kills the process and waits for its end.
func (p *process) kill() {
	p.t.Helper()
	p.signal(syscall.SIGKILL)
	<-p.done
}

// waitForStdout waits until the process has written text to stdout.
func (p *process) waitForStdout(text string) {
	p.t.Helper()
	p.writes(&p.stdout, text)
}

// waitForStderr waits until the process has written text to stderr.
func (p *process) waitForStderr(text string) {
	p.t.Helper()
	p.writes(&p.stderr, text)
}

func (p *process) writes(to *output, text string) {
	p.t.Helper()
	eventually(p.t, "semanode "+p.args+" says "+text, func() bool {
		select {
		case <-p.done:
			if !strings.Contains(to.String(), text) {
				p.t.Fatalf("semanode %s ended and did not say %q", p.args, text)
			}
		default:
		}
		return strings.Contains(to.String(), text)
	})
}

// result is how a process ended.
type result struct {
	code           int
	stdout, stderr string
}

// result waits for the end of the process.
func (p *process) result() result {
	p.t.Helper()
	eventually(p.t, "semanode "+p.args+" ends", func() bool {
		select {
		case <-p.done:
			return true
		default:
			return false
		}
	})
	return result{p.cmd.ProcessState.ExitCode(), p.stdout.String(), p.stderr.String()}
}

// semanode runs a command to its end, in this process if possible. Some need a process of their
// own, as they would affect the tests: lock waits for any child process, bench changes the number
// of processors, and nodes take over the logs.
func semanode(t testing.TB, args ...string) result {
	t.Helper()
	if len(args) > 0 && slices.Contains([]string{"lock", "bench", "serve", "dev", "demo"}, args[0]) {
		return start(t, args...).result()
	}
	return runInProcess(t, nil, args...)
}

// mustFail checks that a command failed with this exit code and one line on stderr. It returns that
// line without its prefix.
func (r result) mustFail(t testing.TB, code int) string {
	t.Helper()
	line, rest, ended := strings.Cut(r.stderr, "\n")
	text, ok := strings.CutPrefix(line, "semanode: ")
	if r.code != code || !ok || !ended || rest != "" {
		t.Fatalf("want exit code %d and one line that starts with \"semanode: \", got code %d and %q", code, r.code, r.stderr)
	}
	return text
}

// mustSucceed checks that a command succeeded with nothing on stderr, and returns its output.
func (r result) mustSucceed(t testing.TB) string {
	t.Helper()
	if r.code != exitDone || r.stderr != "" {
		t.Fatalf("want exit code 0 and nothing on stderr, got code %d, stdout %q, stderr %q", r.code, r.stdout, r.stderr)
	}
	return r.stdout
}

// expectContains checks that text has each of the parts.
func expectContains(t testing.TB, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("want %q in %q", part, text)
		}
	}
}

// patience is how long to wait before a test fails: far longer than anything takes on a busy
// machine.
const patience = 2 * time.Minute

// eventually waits until a condition holds, and fails the test with the condition's name if it does
// not. It polls less and less often, as many conditions send requests to a cluster.
func eventually(t testing.TB, condition string, holds func() bool) {
	t.Helper()
	late := time.NewTimer(patience)
	defer late.Stop()
	for pause := time.Millisecond; !holds(); pause = min(2*pause, 50*time.Millisecond) {
		select {
		case <-late.C:
			t.Fatalf("not within %v: %s", patience, condition)
		case <-time.After(pause):
		}
	}
}

// output is a buffer that can be read while a process writes to it.
type output struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.buf.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.buf.String()
}
