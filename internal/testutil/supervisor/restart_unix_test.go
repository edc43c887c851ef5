//go:build unix

package supervisor

import (
	"fmt"
	"os"
	"os/exec"
	"runtime/debug"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

const (
	// depthEnv makes the test binary call printDepth. It has one character for each ancestor that is such a copy.
	depthEnv = "SEMA_TEST_DEPTH"
	// maxDepth keeps a supervisor that restarts endlessly from using up the machine's process IDs.
	maxDepth = 4
)

// printDepth prints how many processes have been started when Isolate returns.
func printDepth(ancestors string) {
	depth := len(ancestors) + 1
	if err := os.Setenv(depthEnv, ancestors+"x"); err != nil {
		panic(err)
	}
	if depth < maxDepth {
		Isolate()
	}
	fmt.Print(depth)
}

func TestIsolateRestartsAtMostOnce(t *testing.T) {
	testutil.Slow(t)
	skipInDebugBuild(t)
	for value, want := range map[string]string{"": "2", "1": "1"} {
		cmd := exec.CommandContext(t.Context(), os.Args[0])
		cmd.Env = append(os.Environ(), depthEnv+"=", supervisedEnv+"="+value, "GORACE=atexit_sleep_ms=0")
		got, err := cmd.Output()
		testutil.Must(t, err)
		if string(got) != want {
			t.Errorf("%s=%q: got %s processes, want %s", supervisedEnv, value, got, want)
		}
	}
}

func skipInDebugBuild(t *testing.T) {
	t.Helper()
	if isDebugBuild() {
		t.Skip("a build for a debugger has no supervisor")
	}
}

func TestCompilerFlagsIdentifyDebugBuild(t *testing.T) {
	for flags, want := range map[string]bool{
		"all=-N -l":          true, // Delve
		"-N":                 true,
		"-l -N":              true,
		"all=-l":             false,
		"-trimpath=/src/a-N": false,
		"-N=0":               false,
	} {
		if got := disablesOptimizations(debug.BuildSetting{Key: "-gcflags", Value: flags}); got != want {
			t.Errorf("-gcflags=%q: got %t, want %t", flags, got, want)
		}
	}
}
