//go:build linux

// Package chaos_test runs "semanode chaos" on the example workers.
package chaos_test

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
)

var (
	runs      = flag.Int("runs", 0, "number of runs of each worker with fencing, and also without, in TestDetectionRate")
	languages = flag.String("languages", "python,go,typescript,shell", "workers of TestDetectionRate")
	duration  = flag.Duration("duration", time.Minute, "duration of each run of TestDetectionRate")
	springJar = flag.String("spring-jar", "", "jar that was built in spring/, for TestSpringBootLosesUpdateOnlyWithoutFencing")
)

// Exit codes of "semanode chaos".
const (
	passed       = 0
	checkFailed  = 1
	inconclusive = 5
)

// summary matches the output of every check.
var summary = regexp.MustCompile(`^balance (\d+) after ([1-9]\d*) deposits\n$`)

// An example is a worker and the check of its invariant.
type example struct {
	worker   []string // accepts --fence as its last argument
	check    []string
	postgres *postgres // nil if the worker uses files in its working directory
}

// variants maps the name of each variant of a worker to whether it is fenced.
var variants = map[string]bool{"unfenced": false, "fenced": true}

// The scripted worker makes a late write after any one pause, so this test does not depend on chance.
func TestPauseLosesUpdateOnlyWithoutFencing(t *testing.T) {
	semanode := buildSemanode(t)
	e := pythonExample(t, "testdata/scripted_worker.py")
	for name, fenced := range variants {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e.test(t, semanode, fenced, "--faults", "pause")
		})
	}
}

// The variants take turns, because starting a JVM needs much CPU time.
func TestSpringBootLosesUpdateOnlyWithoutFencing(t *testing.T) {
	if *springJar == "" {
		t.Skip("build spring/ as README.md shows, and pass -spring-jar")
	}
	semanode := buildSemanode(t)
	worker := []string{"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-jar", abs(t, *springJar)}
	e := example{worker, []string{abs(t, "check.sh")}, postgresOnLoopback(t)}
	for name, fenced := range variants {
		t.Run(name, func(t *testing.T) { e.test(t, semanode, fenced) })
	}
}

// TestDetectionRate runs the unchanged workers under the default faults, and counts the exit codes.
func TestDetectionRate(t *testing.T) {
	if *runs == 0 {
		t.Skip("this is a measurement: pass -runs")
	}
	semanode := buildSemanode(t)
	var mu sync.Mutex
	exitCodes := make(map[string]map[int]int)
	t.Cleanup(func() { t.Logf("runs by exit code: %v", exitCodes) })

	for language := range strings.SplitSeq(*languages, ",") {
		e := prepare(t, language, semanode)
		for variant, fenced := range variants {
			name := language + "/" + variant
			counts := make(map[int]int)
			exitCodes[name] = counts
			for i := range *runs {
				t.Run(fmt.Sprintf("%s/%d", name, i+1), func(t *testing.T) {
					t.Parallel()
					code := e.test(t, semanode, fenced, "--duration", duration.String())
					mu.Lock()
					defer mu.Unlock()
					counts[code]++
				})
			}
		}
	}
}

// prepare builds the example in a language, and starts its database server if it has one.
func prepare(t *testing.T, language, semanode string) example {
	t.Helper()
	switch language {
	case "python":
		return pythonExample(t, "python/worker.py")
	case "go":
		return example{[]string{build(t, ".", "./go")}, []string{abs(t, "check.sh")}, startPostgres(t)}
	case "typescript":
		mustRun(t, "npm", "--prefix", "typescript", "run", "build") // README.md shows how to install its dependencies
		return example{[]string{"node", abs(t, "typescript/dist/worker.js")}, []string{"node", abs(t, "typescript/dist/check.js")}, nil}
	case "shell":
		worker := []string{semanode, "lock", "account", "--ttl", "2s", "--", abs(t, "shell/deposit.sh")}
		return example{worker, []string{abs(t, "shell/check.sh")}, nil}
	}
	t.Fatalf("unknown language %q", language)
	return example{}
}

func pythonExample(t *testing.T, script string) example {
	t.Helper()
	python := cmp.Or(os.Getenv("SEMA_PYTHON"), "python3")
	if err := exec.Command(python, "-c", "import psycopg").Run(); err != nil {
		testutil.Missing(t, "POSTGRES", "%s cannot import psycopg: %v (pip install 'psycopg[binary]')", python, err)
	}
	worker := []string{"env", "PYTHONPATH=" + abs(t, "../../python") + ":" + abs(t, "python"), python, abs(t, script)}
	return example{worker, []string{abs(t, "check.sh")}, startPostgres(t)}
}

// test runs "semanode chaos" once with flags on new data, verifies the result, and returns the exit code.
func (e example) test(t *testing.T, semanode string, fenced bool, flags ...string) int {
	dir := t.TempDir()
	env := os.Environ()
	if e.postgres != nil {
		env = append(env, e.postgres.createDatabase(t)...)
	}
	run := func(args []string) (string, int) {
		cmd := exec.Command(args[0], args[1:]...)
		cmd.Dir = dir
		cmd.Env = env
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState == nil {
			t.Fatal(err)
		}
		return string(out), cmd.ProcessState.ExitCode()
	}

	args := slices.Concat([]string{semanode, "chaos", "--workers", "3", "--check", quote(e.check)}, flags, []string{"--"}, e.worker)
	want := checkFailed
	if fenced {
		args = append(args, "--fence")
		want = passed
	}
	out, code := run(args)
	if code != want {
		t.Errorf("exit code %d, want %d", code, want)
	}
	t.Log(out)

	// A broken check also fails, and an idle worker also passes, so look at the numbers.
	result, _ := run(e.check)
	t.Log(result)
	if match := summary.FindStringSubmatch(result); match == nil {
		t.Error("the check found no deposits")
	} else if lost := match[1] != match[2]; lost == fenced {
		t.Errorf("lost updates: %t, want %t", lost, !fenced)
	}
	return code
}

// quote returns a shell command that runs args.
func quote(args []string) string {
	var words []string
	for _, arg := range args {
		words = append(words, "'"+strings.ReplaceAll(arg, "'", `'\''`)+"'")
	}
	return strings.Join(words, " ")
}

// buildSemanode returns $SEMANODE, or builds the program if that is empty.
func buildSemanode(t *testing.T) string {
	t.Helper()
	if program := os.Getenv("SEMANODE"); program != "" {
		return program
	}
	return build(t, "../..", "./cmd/semanode")
}

// build compiles a package of the module in dir, and returns the path of the program.
func build(t *testing.T, dir, pkg string) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), filepath.Base(pkg))
	mustRun(t, "go", "build", "-C", dir, "-o", program, pkg)
	return program
}

func abs(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	testutil.Must(t, err)
	return path
}

func mustRun(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", name, err, out)
	}
}
