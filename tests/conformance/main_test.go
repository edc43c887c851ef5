//go:build linux

package conformance

import (
	"cmp"
	"encoding/json"
	"flag"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema/tests/conformance/internal/driver"
	"github.com/semanode/sema/tests/conformance/internal/proc"
)

var builtIn = []string{"go", "isolate", "cli", "python-threads", "python-asyncio", "typescript", "typescript-http1", "java"}

var (
	driverNames   = flag.String("drivers", "", `drivers to test: "all", or a list of `+strings.Join(builtIn, ", "))
	driverCommand = flag.String("driver-command", "", "command line of an external driver to test")
	python        = flag.String("python", "python3", "Python interpreter, 3.15 or later")
	pythonPath    = flag.String("python-path", "", "directory that contains the Python package semanode (default: the wheel of -clients)")
	clients       = flag.String("clients", "", "source tree of the clients under test (default: this tree)")
	semanode      = flag.String("semanode", "", "semanode executable (default: built from this tree)")
	seed          = flag.Uint64("seed", rand.Uint64(), "seed for random delays")
)

// defaultParallel replaces the default of -parallel, which is the number of CPUs: scenarios mostly wait.
const defaultParallel = "24"

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", defaultParallel) // before parsing, so that the command line overrides it
	debug.SetGCPercent(800)                        // this process carries all traffic, which each collection delays on a busy machine
	proc.KillAllOnInterrupt()
	m.Run()
}

func TestConformance(t *testing.T) {
	if *driverNames == "" && *driverCommand == "" {
		t.Skip("no driver selected: pass -drivers=all, or see README.md")
	}
	t.Logf("-seed=%d", *seed)
	node := nodeExecutable(t)
	drivers := selectDrivers(t, node)
	t.Run("Generated", func(t *testing.T) { testGenerated(t, node, drivers) }) // alone, so that it can judge most cases
	t.Run("Spread", func(t *testing.T) {
		t.Parallel()
		testSpread(t, node, drivers)
	})
	t.Run("Election", func(t *testing.T) {
		t.Parallel()
		testElection(t, node, drivers)
	})
	t.Run("Handover", func(t *testing.T) {
		t.Parallel()
		testHandover(t, node, drivers)
	})
	for _, sc := range slices.Concat(recoveryScenarios(), scenarios) {
		for _, d := range drivers {
			t.Run(sc.name+"/"+d.Name, func(t *testing.T) {
				t.Parallel()
				sc.test(t, node, d)
			})
		}
	}
}

// nodeExecutable returns the executable that the flags name, or builds one.
func nodeExecutable(t *testing.T) string {
	if *semanode != "" {
		return *semanode
	}
	return build(t, "../../cmd/semanode")
}

// selectDrivers returns the drivers that the flags name, and builds or installs their clients.
func selectDrivers(t *testing.T, semanode string) []driver.Config {
	names := strings.FieldsFunc(*driverNames, func(r rune) bool { return r == ',' })
	if slices.Equal(names, []string{"all"}) {
		names = builtIn
	}
	env := sync.OnceValue(func() []string { return pythonEnv(t) })
	npmPackage := sync.OnceValue(func() string { return installTarball(t) })
	goDriver := sync.OnceValue(func() string { return buildGoDriver(t) })
	var drivers []driver.Config
	for _, name := range names {
		d := driver.Config{Name: name, DriftMargin: driftMargin, DefaultWindDown: noWindDown}
		switch name {
		case "go":
			d.Args = []string{goDriver()}
			d.DefaultWindDown = tenthOfTTL
		case "isolate":
			d.Args = []string{goDriver(), "-isolate"}
			d.DefaultWindDown = tenthOfTTL
			d.AlwaysQueues = true
		case "cli":
			cli := semanode
			if *clients != "" {
				cli = build(t, "./cmd/semanode", "-C", *clients)
			}
			d.Args = []string{build(t, "./drivers/cli"), cli}
			d.DefaultWindDown = thirdOfTTL
			d.ProcessPerLock = true
		case "python-threads", "python-asyncio":
			d.Args = []string{*python, "drivers/python/main.py", strings.TrimPrefix(name, "python-")}
			d.Env = env()
			d.DefaultWindDown = tenthOfTTL
			d.StartsWithHTTP1 = true
		case "typescript", "typescript-http1":
			d.Args = []string{"node", "drivers/typescript/main.mjs", npmPackage()}
			d.DriftMargin = slewMargin
			d.StartsWithHTTP1 = true
			d.RejectHTTP2 = name == "typescript-http1"
			d.RequireHTTP2 = !d.RejectHTTP2
		case "java":
			d.Args = javaCommand(t, semanode)
			d.DriftMargin = slewMargin
		default:
			t.Fatalf("unknown driver %q in -drivers", name)
		}
		drivers = append(drivers, d)
	}
	if args := strings.Fields(*driverCommand); len(args) > 0 {
		drivers = append(drivers, driver.Config{
			Name: "external", Args: args, DriftMargin: slewMargin, DefaultWindDown: noWindDown, StartsWithHTTP1: true,
		})
	}
	return drivers
}

// The drift margins of the lease contract. The larger one is for a client whose clock NTP can slew.
func driftMargin(ttl time.Duration) time.Duration { return ttl/100 + 10*time.Millisecond }
func slewMargin(ttl time.Duration) time.Duration  { return ttl*11/100 + 20*time.Millisecond }

// The default wind-downs of the lease contract.
func noWindDown(time.Duration) time.Duration     { return 0 }
func tenthOfTTL(ttl time.Duration) time.Duration { return ttl / 10 }
func thirdOfTTL(ttl time.Duration) time.Duration { return ttl / 3 }

// hasLongWindDown reports whether the client's default wind-down leaves a renewal budget of less than the renewal interval.
func hasLongWindDown(config driver.Config) bool {
	const ttl = 30 * time.Second
	return config.DefaultWindDown(ttl) >= thirdOfTTL(ttl)
}

// clientPath returns the path of a file in the source tree of the clients under test.
func clientPath(name string) string { return filepath.Join(cmp.Or(*clients, "../.."), name) }

// buildGoDriver builds this tree's driver with the Go client under test.
func buildGoDriver(t *testing.T) string {
	if *clients == "" {
		return build(t, "./drivers/goclient")
	}
	replace := map[string]string{}
	for _, pattern := range []string{"protocol/*.go", "drivers/goclient/*.go"} {
		files, _ := filepath.Glob(pattern) // the pattern is valid
		for _, file := range files {
			source, err := filepath.Abs(file)
			if err != nil {
				t.Fatal(err)
			}
			replace[filepath.Join("tests/conformance", file)] = source
		}
	}
	overlay := filepath.Join(t.TempDir(), "overlay.json")
	text, _ := json.Marshal(map[string]any{"Replace": replace}) // only strings
	if err := os.WriteFile(overlay, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return build(t, "./tests/conformance/drivers/goclient", "-C", *clients, "-overlay", overlay)
}

// pythonEnv selects the package under test, and keeps its bytecode cache out of the source tree. It fills that
// cache, because otherwise each of the first drivers would compile the standard library.
func pythonEnv(t *testing.T) []string {
	path := *pythonPath
	if path == "" {
		path = installWheel(t)
	}
	if _, err := os.Stat(filepath.Join(path, "semanode", "__init__.py")); err != nil {
		t.Fatalf("-python-path does not contain the package: %v", err) // Python could import an installed one instead
	}
	env := []string{"PYTHONPATH=" + path, "PYTHONPYCACHEPREFIX=" + t.TempDir(), "PYTHONDONTWRITEBYTECODE="}
	cmd := proc.Command(*python, "drivers/python/main.py", "threads") // exits at the end of its empty input
	cmd.Env = append(cmd.Env, env...)
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("start the Python driver: %v\n%s", err, output)
	}
	return env
}

// build compiles a main package and returns the path of the executable.
func build(t *testing.T, pkg string, flags ...string) string {
	path := filepath.Join(t.TempDir(), filepath.Base(pkg))
	runTool(t, ".", "go", slices.Concat([]string{"build"}, flags, []string{"-o", path, pkg})...)
	return path
}
