//go:build linux

package gatewaytest

import (
	"context"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
)

var rounds = flag.Int("rounds", 0, "number of rounds of TestRedlockRate, which needs an idle machine")

// load is the output of programs/redlock_load.mjs.
type load struct {
	Cycles, Failures, Disconnects int
	Rate                          float64 // cycles per second
	LastSlow                      float64 // when the last cycle that took over a second ended, in seconds from the start
}

// nodeProgram returns the path of a program that can import the libraries.
func nodeProgram(t *testing.T, name string) string {
	t.Helper()
	dir := t.TempDir() // Node.js looks for packages next to the program
	if err := os.CopyFS(dir, os.DirFS("programs")); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(setting(t, "SEMA_REDIS_NODE_MODULES"), filepath.Join(dir, "node_modules")); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, name)
}

func runLoad(t *testing.T, addr string, args ...string) (result load) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	cmd := command(ctx, "node", append([]string{nodeProgram(t, "redlock_load.mjs"), "redis://" + addr}, args...)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(out, &result)
	}
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return result
}

func TestRedlockBurst(t *testing.T) {
	t.Parallel()
	got := runLoad(t, startCluster(t, 1).startGateway(t), "burst", "3000")
	if got.Cycles != 3000 || got.Disconnects != 0 {
		t.Errorf("got %+v, want 3000 cycles without a disconnect", got)
	}
}

// TestRedlockOutage stops two of three nodes for 20 s while a program takes 100 locks per second.
func TestRedlockOutage(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := startCluster(t, 3)
	addr := c.startGateway(t)
	for at, signal := range map[time.Duration]syscall.Signal{3 * time.Second: syscall.SIGSTOP, 23 * time.Second: syscall.SIGCONT} {
		defer time.AfterFunc(at, func() {
			for _, node := range c.nodes[:2] {
				if err := node.Signal(signal); err != nil {
					t.Error(err)
				}
			}
		}).Stop()
	}
	got := runLoad(t, addr, "steady", "100", "30")
	t.Logf("%+v", got)
	// An acquire with an unknown outcome may block its own retries. There is at most one such batch per timeout.
	if got.Cycles < 3000-3*16 || got.Disconnects != 0 {
		t.Errorf("got %+v, want nearly 3000 cycles without a disconnect", got)
	}
}

// TestRedlockRate compares a gateway in front of three nodes with a Redis server that syncs every write, as in
// bench/reports/benchmarks.md. It alternates between them, so that a change of the machine's speed affects both.
func TestRedlockRate(t *testing.T) {
	if *rounds == 0 {
		t.Skip("pass -rounds")
	}
	gateway := startCluster(t, 3).startGateway(t)
	redis := startRedis(t, "--appendonly", "yes", "--appendfsync", "always")
	var ratios []float64
	for range *rounds {
		ours := runLoad(t, gateway, "loop", "64", "3")
		theirs := runLoad(t, redis, "loop", "64", "3")
		if ours.Failures+ours.Disconnects+theirs.Failures+theirs.Disconnects > 0 {
			t.Fatalf("gateway: %+v, Redis: %+v", ours, theirs)
		}
		ratios = append(ratios, ours.Rate/theirs.Rate)
		t.Logf("gateway %.0f, Redis %.0f cycles/s: %.2f", ours.Rate, theirs.Rate, ours.Rate/theirs.Rate)
	}
	slices.Sort(ratios)
	median := ratios[(len(ratios)-1)/2]
	if t.Logf("median ratio %.2f", median); median < 0.3 {
		t.Error("want at least 0.3")
	}
}
