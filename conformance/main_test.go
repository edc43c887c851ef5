//go:build linux

package conformance

import (
	"flag"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/semanode/sema/conformance/internal/driver"
	"github.com/semanode/sema/conformance/internal/proc"
)

var builtIn = []string{"go", "cli", "python-threads", "python-asyncio", "typescript", "typescript-http1"}

var (
	driverNames   = flag.String("drivers", "", `drivers to test: "all", or a list of `+strings.Join(builtIn, ", "))
	driverCommand = flag.String("driver-command", "", "command line of an external driver to test")
	python        = flag.String("python", "python3", "Python interpreter, 3.11 or later")
	pythonPath    = flag.String("python-path", "../python", "directory that contains the Python package semanode")
	semanode      = flag.String("semanode", "", "semanode executable (default: built from this tree)")
	seed          = flag.Uint64("seed", rand.Uint64(), "seed for random delays")
)

// defaultParallel replaces the default of -parallel, which is the number of CPUs: scenarios mostly wait.
const defaultParallel = "24"

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", defaultParallel) // before parsing, so that the command line overrides it
	proc.KillAllOnInterrupt()
	m.Run()
}

func TestConformance(t *testing.T) {
	if *driverNames == "" && *driverCommand == "" {
		t.Skip("no driver selected: pass -drivers=all, or see README.md")
	}
	t.Logf("-seed=%d", *seed)
	node := *semanode
	if node == "" {
		node = build(t, "../cmd/semanode")
	}
	drivers := selectDrivers(t, node)
	for _, sc := range scenarios {
		for _, d := range drivers {
			t.Run(sc.name+"/"+d.Name, func(t *testing.T) {
				t.Parallel()
				sc.test(t, node, d)
			})
		}
	}
}

// selectDrivers returns the drivers that the flags name, and builds those that are written in Go.
func selectDrivers(t *testing.T, semanode string) []driver.Config {
	names := strings.FieldsFunc(*driverNames, func(r rune) bool { return r == ',' })
	if slices.Equal(names, []string{"all"}) {
		names = builtIn
	}
	env := sync.OnceValue(func() []string { return pythonEnv(t) })
	var drivers []driver.Config
	for _, name := range names {
		d := driver.Config{Name: name}
		switch name {
		case "go":
			d.Args = []string{build(t, "./drivers/goclient")}
		case "cli":
			d.Args = []string{build(t, "./drivers/cli"), semanode}
		case "python-threads", "python-asyncio":
			d.Args = []string{*python, "drivers/python/main.py", strings.TrimPrefix(name, "python-")}
			d.Env = env()
		case "typescript", "typescript-http1":
			if _, err := os.Stat("../typescript/dist/index.js"); err != nil {
				t.Fatalf(`the TypeScript client is not built: %v; run "npm ci && npm run build" in its directory`, err)
			}
			d.Args = []string{"node", "drivers/typescript/main.mjs"}
			d.RejectHTTP2 = name == "typescript-http1"
			d.RequireHTTP2 = !d.RejectHTTP2
		default:
			t.Fatalf("unknown driver %q in -drivers", name)
		}
		drivers = append(drivers, d)
	}
	if args := strings.Fields(*driverCommand); len(args) > 0 {
		drivers = append(drivers, driver.Config{Name: "external", Args: args})
	}
	return drivers
}

// pythonEnv selects the package under test, and keeps its bytecode cache out of the source tree. It fills that
// cache, because otherwise each of the first drivers would compile the standard library.
func pythonEnv(t *testing.T) []string {
	if _, err := os.Stat(filepath.Join(*pythonPath, "semanode", "__init__.py")); err != nil {
		t.Fatalf("-python-path does not contain the package: %v", err) // Python could import an installed one instead
	}
	env := []string{"PYTHONPATH=" + *pythonPath, "PYTHONPYCACHEPREFIX=" + t.TempDir(), "PYTHONDONTWRITEBYTECODE="}
	cmd := proc.Command(*python, "drivers/python/main.py", "threads") // exits at the end of its empty input
	cmd.Env = append(cmd.Env, env...)
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("start the Python driver: %v\n%s", err, output)
	}
	return env
}

// build compiles a main package and returns the path of the executable.
func build(t *testing.T, pkg string) string {
	path := filepath.Join(t.TempDir(), filepath.Base(pkg))
	if output, err := exec.Command("go", "build", "-o", path, pkg).CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", pkg, err, output)
	}
	return path
}
