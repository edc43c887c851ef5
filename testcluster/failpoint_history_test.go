//go:build failpoint

package testcluster

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/internal/lib/failpoint"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// TestFailpointsOfLockHistory passes if a run detects each way of recording the history incorrectly.
func TestFailpointsOfLockHistory(t *testing.T) {
	schedule, err := ParseSchedule("65s n1 kill 1s\n70s n2 kill 1s")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name string
		what failpoint.Break
		want string
	}{
		{"a record is dropped without a gap", failpoint.HistoryDrops, "is in no record, summary or gap"},
		{"a replay records locks again", failpoint.HistoryRepeats, "has more than one record"},
	} {
		t.Run(c.name, func(t *testing.T) {
			failpoint.Set(c.what)
			defer failpoint.Set(failpoint.Nothing)
			for run := range 10 {
				report := chaos(t, ChaosOptions{Duration: 80 * time.Second, Schedule: schedule, Artifacts: t.TempDir(),
					Options: Options{ElectionTimeout: 2 * time.Second}})
				if slices.ContainsFunc(report.Violations, func(v oracle.Violation) bool {
					return v.Verdict == "lock history" && strings.Contains(v.Text, c.want)
				}) {
					return
				}
				t.Logf("run %d: %.500s", run+1, report)
			}
			t.Fatalf("no violation contained %q in 10 runs", c.want)
		})
	}
}
