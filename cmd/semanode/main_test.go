package main

import (
	"context"
	"flag"
	"io"
	"os"
	"os/signal"
	"regexp"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/semanode/sema/cmd/semanode/internal/cli"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/supervisor"
)

// asSemanode is an environment entry that makes the test binary run as semanode. Tests thus start real
// processes with the code under test, including the race detector, without building anything.
const asSemanode = "SEMA_TEST_PROCESS=1"

// endpointsEnv is spelled out because scripts rely on the name.
const endpointsEnv = "SEMANODE_ENDPOINTS"

// skipTuningEnv keeps a child process from executing itself a second time to set its timer slack.
const skipTuningEnv = "SEMA_TEST_SKIP_TUNING"

func TestMain(m *testing.M) {
	if key, value, _ := strings.Cut(asSemanode, "="); os.Getenv(key) == value {
		os.Exit(childMain())
	}
	supervisor.Isolate()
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

// setEnvironment prepares the environment that child processes inherit.
func setEnvironment() {
	// The developer's own settings must not change the results or direct commands to a real cluster.
	inherited := regexp.MustCompile(
		`^(SEMANODE_\w+|SEMA_(NAME|OWNER|TOKEN|(FENCE|SLOTS?)(_\d+)?|HOLDS)|OTEL_\w+|NOTIFY_SOCKET|(?i:(https?|all)_proxy))=`)
	for _, entry := range os.Environ() {
		if m := inherited.FindStringSubmatch(entry); m != nil {
			os.Unsetenv(m[1])
		}
	}
	os.Setenv("GORACE", "atexit_sleep_ms=0") // by default, the race detector delays every exit by a second
	if runtime.GOOS != "linux" {
		// Each vote takes six syncs, and all nodes share a disk that may be slow.
		os.Setenv("SEMANODE_ELECTION_TIMEOUT", "2s")
	}
	if !testutil.LongEnabled() && !benchmarking() {
		// Most of the CPU time of these tests is spent on starting processes.
		os.Setenv(skipTuningEnv, "1")
		os.Setenv("GOMAXPROCS", "1")
	}
}

func benchmarking() bool { return flag.Lookup("test.bench").Value.String() != "" }

// setParallelism raises the default of -parallel, because most tests wait for a process, an election or a TTL. Under
// the race detector they are CPU-bound instead.
//
// Outside Linux, there is no memory file system, so the nodes of all tests share one disk. If its syncs are slow, too
// many nodes would make each other miss their election timeouts.
func setParallelism() {
	parallel := max(12, runtime.GOMAXPROCS(0))
	if runtime.GOOS != "linux" {
		parallel = 4
	}
	keep := testutil.RaceEnabled
	flag.Visit(func(f *flag.Flag) { keep = keep || f.Name == "test.parallel" })
	if !keep {
		_ = flag.Set("test.parallel", strconv.Itoa(parallel)) // the flag exists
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
