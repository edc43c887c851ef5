package main

import (
	"context"
	"errors"
	"flag"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/semanode/sema/cmd/semanode/internal/cli"
	"github.com/semanode/sema/internal/testutil"
)

// asSemanode is an environment entry that makes the test binary run as semanode. Tests thus start real
// processes with the code under test, including the race detector, without building anything.
const asSemanode = "SEMA_TEST_PROCESS=1"

// endpointsEnv is spelled out because scripts rely on the name.
const endpointsEnv = "SEMANODE_ENDPOINTS"

func TestMain(m *testing.M) {
	if key, value, _ := strings.Cut(asSemanode, "="); os.Getenv(key) == value {
		os.Exit(childMain())
	}
	flag.Parse()
	unignoreSignals()
	setParallelism()
	setEnvironment()
	debug.SetGCPercent(400) // commands that run in this process allocate a lot and keep little
	os.Exit(m.Run())
}

// childMain replaces main in a process that a test has started.
func childMain() int {
	go func() { // stdin is a pipe from the test process, so the child never outlives the tests
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(exitFailed)
	}()
	if os.Getenv(holderEnv) != "" {
		return holder()
	}
	args := append([]string{"semanode"}, os.Args[1:]...)
	if os.Getenv(skipTuningEnv) == "" {
		cli.Tune(args)
	}
	return cli.Run(context.Background(), args, strings.NewReader(""), os.Stdout, os.Stderr, os.Getenv)
}

// skipTuningEnv keeps a child process from executing itself a second time to set its timer slack.
const skipTuningEnv = "SEMA_TEST_SKIP_TUNING"

// setEnvironment prepares the environment that child processes inherit.
func setEnvironment() {
	// The developer's own settings must not change the results or direct commands to a real cluster.
	inherited := regexp.MustCompile(`^(SEMANODE_\w+|SEMA_(NAME|OWNER|TOKEN|FENCE|SLOTS?|HOLDS)|OTEL_\w+|NOTIFY_SOCKET|(?i:(https?|all)_proxy))=`)
	for _, entry := range os.Environ() {
		if m := inherited.FindStringSubmatch(entry); m != nil {
			os.Unsetenv(m[1])
		}
	}
	os.Setenv("GORACE", "atexit_sleep_ms=0") // by default, the race detector delays every exit by a second
	if !testutil.LongEnabled() && !benchmarking() {
		// Most of the CPU time of these tests is spent on starting processes.
		os.Setenv(skipTuningEnv, "1")
		os.Setenv("GOMAXPROCS", "1")
	}
}

func benchmarking() bool { return flag.Lookup("test.bench").Value.String() != "" }

// setParallelism raises the default of -parallel, because most tests wait for a process, an election or a TTL. Under
// the race detector they are CPU-bound instead.
func setParallelism() {
	keep := testutil.RaceEnabled
	flag.Visit(func(f *flag.Flag) { keep = keep || f.Name == "test.parallel" })
	if !keep {
		_ = flag.Set("test.parallel", strconv.Itoa(max(12, runtime.GOMAXPROCS(0)))) // the flag exists
	}
}

// unignoreSignals keeps child processes from inheriting ignored signals. The test binary ignores
// SIGINT, for example, if a script starts it in the background. Ignored signals are inherited and
// handled ones are not, so it installs a handler that does nothing.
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
// effects get their own process: lock reaps any child, bench changes GOMAXPROCS, and nodes redirect
// global loggers.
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
	if r.code != exitOK || r.stderr != "" {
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

// needPrograms skips the test if one of the programs is not installed.
func needPrograms(t testing.TB, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			testutil.Missing(t, "TOOLS", "%s is not installed", name)
		}
	}
}

// writeProgram writes an executable file.
func writeProgram(t testing.TB, path, text string) {
	t.Helper()
	// A child that another test forks now would inherit the open file, and executing it would fail with ETXTBSY.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	must(t, os.WriteFile(path, []byte(text), 0o700))
}
