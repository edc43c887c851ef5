//go:build failpoint

package testcluster

import (
	"slices"
	"testing"
	"time"

	"github.com/semanode/sema/internal/lib/failpoint"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// Each failpoint delays something without breaking mutual exclusion, so only the timing checks can
// detect it.
func TestFailpointsOfTiming(t *testing.T) {
	idle := Workload{Idle: true, Timeout: 2 * time.Minute}
	few := Workload{Clients: 1, Workers: 1}
	for _, c := range []struct {
		name     string
		what     failpoint.Break
		opts     ChaosOptions
		schedule string
		verdict  string
	}{
		{"NoClockEntries", failpoint.NoClockEntries, ChaosOptions{Duration: 4 * time.Minute, Workload: idle, Options: Options{ElectionTimeout: 2 * time.Second}},
			"1m leader kill 5s", "expires in time"},
		{"NoTransferEntry", failpoint.NoTransferEntry, ChaosOptions{Duration: 3 * time.Minute, Workload: idle, Options: Options{ElectionTimeout: 2 * time.Second}},
			"2s all transfer-series 110s", "expires in time"},
		{"KeepBackoff", failpoint.KeepBackoff, ChaosOptions{Duration: 2 * time.Minute, Workload: few, MinOps: 1},
			"2s all rolling-kill 115s", "responds in time"},
		{"SilentGrant", failpoint.SilentGrant, ChaosOptions{Duration: 30 * time.Second, Workload: few, MinOps: 1},
			"2s all silent-follower 0s", "expires in time"},
		{"WholeRenewal", failpoint.WholeRenewal, ChaosOptions{Duration: 45 * time.Second, Workload: Workload{Clients: 1, Workers: 1, Locks: 30_000},
			Options: Options{MinLatency: 90 * time.Millisecond, MaxLatency: 100 * time.Millisecond, ElectionTimeout: 2 * time.Second}},
			"", "renewed in time"},
	} {
		t.Run(c.name, func(t *testing.T) {
			schedule, err := ParseSchedule(c.schedule)
			if err != nil {
				t.Fatal(err)
			}
			c.opts.Schedule = append(Schedule{}, schedule...) // nil would select a random schedule
			c.opts.Artifacts = t.TempDir()
			if report := chaos(t, c.opts); !report.OK() {
				t.Errorf("with the failpoint off: %.3000s", report)
			}
			failpoint.Set(c.what)
			defer failpoint.Set(failpoint.Nothing)
			for run := range 20 { // a run does not always hit the timing that a bug needs
				report := chaos(t, c.opts)
				if i := slices.IndexFunc(report.Violations, func(v oracle.Violation) bool { return v.Verdict == c.verdict }); i >= 0 {
					t.Logf("run %d: %s", run+1, report.Violations[i].Text)
					return
				}
			}
			t.Errorf("the check %q did not fail in 20 runs", c.verdict)
		})
	}
}
