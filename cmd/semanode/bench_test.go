package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testkit/load"
	"github.com/semanode/sema/internal/testutil"
)

// benchFields are the leading fields of a JSON result, in order. allBenchFields adds the rest.
var (
	benchFields    = []string{"cyclesPerSecond", "p50Ms", "p99Ms", "maxMs", "errors", "workers", "mode"}
	allBenchFields = append(slices.Clone(benchFields), "rate", "seconds", "cycles", "samples", "unfinished", "unfinishedOldestMs", "errorTexts", "clients")
)

// parseBenchResult parses stdout, which must be a single result.
func parseBenchResult(t testing.TB, stdout string) benchJSON {
	t.Helper()
	var fields map[string]json.RawMessage
	var result benchJSON
	if err := errors.Join(json.Unmarshal([]byte(stdout), &fields), json.Unmarshal([]byte(stdout), &result)); err != nil || strings.Count(stdout, "\n") != 1 {
		t.Fatalf("stdout is not one JSON result: %q, %v", stdout, err)
	}
	if got, want := slices.Sorted(maps.Keys(fields)), slices.Sorted(slices.Values(allBenchFields)); !slices.Equal(got, want) {
		t.Errorf("the fields are %v, want %v", got, want)
	}
	rest := stdout
	for _, field := range benchFields {
		_, after, ok := strings.Cut(rest, `"`+field+`":`)
		if !ok {
			t.Errorf("field %q is out of order in %s", field, stdout)
		}
		rest = after
	}
	return result
}

// Every mode produces a result, in JSON and as text, and leaves no locks behind. Speed is not checked.
func TestBenchRunsEveryMode(t *testing.T) {
	t.Parallel()
	const duration = responseTime
	endpoints := startEmbeddedNode(t).GRPCAddr()
	bench := func(args ...string) *process {
		return start(t, append([]string{"bench", "--warmup", "10ms", "--endpoints", endpoints}, args...)...)
	}
	modes := map[load.Mode]*process{}
	for _, mode := range load.Modes() {
		modes[mode] = bench("--mode", string(mode), "--workers", "3", "--duration", duration.String(),
			"--rate", testutil.Scale("100", "0"), "--quiet", "-o", "json")
	}
	text := bench("--rate", "20", "--workers", "30", "--clients", "2", "--duration", duration.String())
	ctrlC := bench("--mode", "mixed", "--workers", "2", "--rate", "20", "--duration", "1h", "-o", "json")
	ctrlC.waitForStderr(" cycles/s, ")
	ctrlC.signal(syscall.SIGINT)
	r := ctrlC.result()
	if got := parseBenchResult(t, r.stdout); r.code != exitFailed || got.Seconds <= 0 || got.Errors != 0 {
		t.Errorf("after Ctrl-C: %+v", r)
	}
	expectContains(t, r.stderr, "semanode: interrupted after ", "s of 1h0m0s\n")
	if !regexp.MustCompile(`(?m)^ +\d+\.\ds +\d+ cycles/s, 0 errors(, \d+ late)?$`).MatchString(r.stderr) {
		t.Errorf("no progress line in %q", r.stderr)
	}
	for mode, p := range modes {
		stdout := p.result().mustSucceed(t)
		got := parseBenchResult(t, stdout)
		if got.Mode != mode || got.Workers != 3 || got.Clients != 1 || got.Errors != 0 || len(got.ErrorTexts) != 0 || got.Seconds != duration.Seconds() ||
			got.Cycles == 0 || got.CyclesPerSecond <= 0 || got.P50Ms <= 0 || got.P99Ms < got.P50Ms || got.MaxMs < got.P99Ms {
			t.Errorf("unexpected result for mode %s: %s", mode, stdout)
		}
	}
	r = text.result()
	expectContains(t, r.stdout, "mode:        cycle\n", "workers:     30, sharing 2 clients\n", "rate:        20 scheduled per second\n", fmt.Sprintf(" in %gs\n", duration.Seconds()),
		"cycles/s:    ", "p50:         ", " ms\n", "errors:      0\n", "unfinished:  ")
	if r.code != exitOK {
		t.Errorf("text output: %+v", r)
	}
	if left := (shell{t, endpoints}).run("list", "bench/", "-o", "json").mustSucceed(t); left != `{"semaphores":[]}`+"\n" {
		t.Errorf("bench left locks behind: %s", left)
	}
}

// If the cluster fails during a run, bench reports the locks that it could not release together with
// the result.
func TestBenchReportsUnreleasedLocksAfterClusterFailure(t *testing.T) {
	t.Parallel()
	node := startEmbeddedNode(t)
	p := start(t, "bench", "--mode", "touch", "--workers", "3", "--duration", "1h", "--warmup", "0s", "-o", "json", "--rate", "50",
		"--rpc-timeout", responseTime.String(), "--endpoints", node.GRPCAddr())
	p.waitForStderr(" cycles/s, ")
	node.Kill()
	p.signal(syscall.SIGINT)
	r := p.result()
	if got := parseBenchResult(t, r.stdout); r.code != exitFailed || got.Cycles == 0 {
		t.Errorf("unexpected result: %+v", r)
	}
	expectContains(t, r.stderr, "locks remain until their TTL expires: \"bench/", "(and 2 more)", "; interrupted after")
}

func TestBenchFailsWithoutCluster(t *testing.T) {
	t.Parallel()
	dead := loopback.FreeAddr()
	expectTimeout(t, []string{"bench", "--endpoints", dead}, "no leader found", dead, "nothing is listening at this address")
}
