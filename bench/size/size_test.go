//go:build linux

package main

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/bench/internal/proc"
)

// The program prints its report after a short run with few locks. The test omits the parts that need tens
// of thousands of log entries or a million locks, and "handles", which runs the same code as "touch".
func TestRunPrintsReport(t *testing.T) {
	if testing.Short() {
		t.Skip("builds and starts clusters of three nodes")
	}
	dir := t.TempDir()
	args := []string{"-only", "failover,touch", "-holds", "2000", "-window", "1s", "-failover", "1", "-dir", dir}
	var report, progress bytes.Buffer
	if err := run(t.Context(), args, &report, &progress); err != nil {
		t.Fatalf("%v\n%s", err, progress.String())
	}
	for _, text := range []string{"## Idle locks", "| SIGKILL to the next grant, 1 times | ", "## Renewing 2,000 locks every 30s", "| locks lost in ", "| another process, ", "| CPU | "} {
		if !strings.Contains(report.String(), text) {
			t.Errorf("the report does not show %q:\n%s", text, &report)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestParseRejectsInvalidFlags(t *testing.T) {
	for args, want := range map[string]string{
		"-only away,size":      `no part "size"`,
		"-holds 10 -handles 0": "-handles 0",
		"-window 1ms":          "-window 1ms",
		"touch":                "unexpected",
	} {
		if _, err := parse(strings.Fields(args), io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error that contains %q", args, err, want)
		}
	}
}

func TestParseBenchmarks(t *testing.T) {
	const text = `goos: linux
BenchmarkStall/clients=1/touch-2   	       2	4819699981 ns/op	       307.6 bytes/hold	       1.5 quiet-max-ms
PASS
`
	all := parseBenchmarks(text)
	if m := all["BenchmarkStall/clients=1/touch"]; len(all) != 1 || m["bytes/hold"] != 307.6 || m["quiet-max-ms"] != 1.5 {
		t.Errorf("%v", all)
	}
}

func TestUsage(t *testing.T) {
	pid := os.Getpid()
	if n, err := proc.Resident(pid); err != nil || n < 1<<20 {
		t.Errorf("%d bytes, %v", n, err)
	}
	before, err := proc.CPUTime(pid)
	if err != nil {
		t.Fatal(err)
	}
	for began := ownCPUTime(); ownCPUTime()-began < 50*time.Millisecond; {
	}
	if after, err := proc.CPUTime(pid); err != nil || after-before < 20*time.Millisecond {
		t.Errorf("CPUTime increased by %v, %v; want about 50 ms", after-before, err)
	}
}

func TestSnapshotNames(t *testing.T) {
	if i := indexOf("3-16412-1763906000000"); i != 16412 {
		t.Error(i)
	}
	f := &fleet{dir: t.TempDir()}
	for _, name := range []string{"2-7-1", "2-9-2", "2-11-3" + unfinished} {
		if err := os.MkdirAll(filepath.Join(f.data(0), "snapshots", name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if n := f.newest(0); n != 9 || f.newest(1) != 0 {
		t.Error(n)
	}
}
