//go:build failpoint

package testcluster

import (
	"slices"
	"testing"
	"time"

	"github.com/semanode/sema/internal/lib/failpoint"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// A cluster stops serving if it uses raft's unmodified leadership transfer, if raft's main loop reads a
// snapshot from a paused sender, or if a leader that accepts no connections stays in office.
func TestFailpointsOfAvailability(t *testing.T) {
	for _, c := range []struct {
		fault   string
		what    failpoint.Break
		timeout time.Duration // election timeout
	}{
		{"handover", failpoint.RaftsTransfer, 0},
		{"snapshot-paused", failpoint.SnapshotsLate, 0},
		{"firewall-rejects", failpoint.UnreachedLeader, time.Second},
	} {
		t.Run(c.fault, func(t *testing.T) {
			f, err := FaultNamed(c.fault)
			if err != nil {
				t.Fatal(err)
			}
			opts := ChaosOptions{Duration: 90 * time.Second, Gap: 20 * time.Second, MinOps: 1, Faults: []Fault{f},
				Options: Options{ElectionTimeout: c.timeout}, Artifacts: t.TempDir()}
			serves := func(v oracle.Violation) bool { return v.Verdict == "serves" }
			if report := chaos(t, opts); !report.OK() {
				t.Errorf("with the failpoint off: %s", report)
			}
			failpoint.Set(c.what)
			defer failpoint.Set(failpoint.Nothing)
			for range 30 {
				report, stuck := chaosThatMayHang(t, opts)
				t.Log(report, stuck)
				if stuck != nil || slices.ContainsFunc(report.Violations, serves) {
					return
				}
			}
			t.Error("not detected in 30 runs")
		})
	}
}

// chaosThatMayHang is like chaos, but tolerates goroutines that are still blocked when the bubble ends,
// and describes them in stuck. Raft's unmodified leadership transfer leaks some.
func chaosThatMayHang(t *testing.T, opts ChaosOptions) (report ChaosReport, stuck any) {
	defer func() { stuck = recover() }()
	return chaos(t, opts), nil
}
