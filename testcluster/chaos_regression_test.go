package testcluster_test

import (
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/testcluster"
)

// TestChaosFoundBefore repeats the fault combinations under which chaos runs have found bugs. A seed
// does not reproduce a failure every time, so each run uses only the relevant faults. With -whole, the
// runs have their full length.
func TestChaosFoundBefore(t *testing.T) {
	if !*whole {
		testutil.Long(t)
	}
	for _, c := range []struct {
		name   string
		seed   uint64
		faults []string
		length time.Duration
	}{
		{"a blocked raft pipeline prevents shutdown", 462797336, []string{"duplicate", "reorder", "disk-slow", "disk-error", "kill"}, 20 * time.Minute},
		{"raft shuts down without completing a future", 829844413, []string{"kill", "power-cut", "power-cut-mid-write", "disk-error"}, 20 * time.Minute},
		{"blocked logging stalls the watchdog", 2329056195, []string{"pause-long", "disk-stalled", "disk-full"}, 20 * time.Minute},
		{"shutdown waits for an unresponsive peer", 1357415656, []string{"isolate", "halves", "disk-full", "disk-error", "transfer"}, 20 * time.Minute},
		{"a deposed leader writes entries of the next term", 2329056195, []string{"pause-long", "disk-stalled", "disk-full"}, time.Hour},
		{"a disk stalls for exactly the watchdog timeout", 3956076003, []string{"disk-stalled"}, 20 * time.Minute},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			opts := testcluster.ChaosOptions{Duration: shareOfTime(c.length, 8), Options: testcluster.Options{Seed: c.seed, ElectionTimeout: 2 * time.Second},
				Workload: testcluster.Workload{Think: 5 * time.Second}}
			for _, name := range c.faults {
				f, err := testcluster.FaultNamed(name)
				if err != nil {
					t.Fatal(err)
				}
				opts.Faults = append(opts.Faults, f)
			}
			testcluster.Chaos(t, opts)
		})
	}
}

// shareOfTime returns a fraction of a virtual time, or all of it with -whole. It is less under the race
// detector, which makes virtual time ten times as expensive.
func shareOfTime(all time.Duration, part int) time.Duration {
	switch {
	case testutil.RaceEnabled:
		return all / time.Duration(max(part, 5))
	case *whole:
		return all
	}
	return all / time.Duration(part)
}

// The nodes restart from snapshots that lack the latest grants. A watch that begins then must still show those.
func TestChaosChecksWatchesAfterRestarts(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	report := testcluster.Chaos(t, testcluster.ChaosOptions{
		Options:  testcluster.Options{Seed: 1, ElectionTimeout: 5 * time.Second},
		Duration: time.Minute, Gap: 5 * time.Second, Faults: []testcluster.Fault{fault(t, "kill")}})
	if report.Faults["kill"].Injected == 0 {
		t.Error("no node was restarted")
	}
}

// An isolated node keeps an old state. A watcher that moves there must not see it.
func TestChaosChecksWatchesOnIsolatedNodes(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	report := testcluster.Chaos(t, testcluster.ChaosOptions{
		Options:  testcluster.Options{Seed: 1},
		Duration: 2 * time.Minute, Gap: 5 * time.Second, Faults: []testcluster.Fault{fault(t, "isolate")}})
	if report.Faults["isolate"].Injected == 0 {
		t.Error("no node was isolated")
	}
}
