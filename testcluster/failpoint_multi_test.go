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

// TestFailpointsOfMultiLocksAndCutoffs breaks one rule at a time, and passes if a run reports a violation
// of that rule.
func TestFailpointsOfMultiLocksAndCutoffs(t *testing.T) {
	kill, err := FaultNamed("kill")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name string
		what failpoint.Break
		want []string // a violation must contain one of these
	}{
		{"renewals succeed after the cutoff", failpoint.RenewsPastCutoff, []string{"after its cutoff"}},
		{"a renewal succeeds without extending the lease", failpoint.PartialRenewal, []string{"after its cutoff"}},
		{"a revocation shortens the lease", failpoint.RevokeShortens, []string{"is off by", "before its deadline"}},
		{"reservations are not rolled back", failpoint.NoRollBack, []string{"no holder or older request blocks it"}},
		{"reservations take no permits", failpoint.ReservationIgnored, []string{"exceeds the permit limit"}},
		{"a multi-lock joins queues at the end", failpoint.RequeueAtTail, []string{"is not in the order"}},
		{"a renewal extends one name", failpoint.RenewsOneName, []string{"is off by"}},
		{"a release leaves one name locked", failpoint.ReleasesOneName, []string{"were granted and have not ended"}},
		{"the last name is granted although it is taken", failpoint.GrantsUnreserved, []string{"exceeds the permit limit"}},
		{"snapshots omit reservations", failpoint.ReservationsLost, []string{"its restored snapshot has"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			failpoint.Set(c.what)
			defer failpoint.Set(failpoint.Nothing)
			for run := range 14 {
				report := chaos(t, ChaosOptions{Duration: min(time.Minute<<run, 4*time.Minute), Gap: 20 * time.Second,
					Faults: []Fault{kill}, Options: Options{ElectionTimeout: 2 * time.Second}, Artifacts: t.TempDir(),
					Workload: Workload{MultiLocks: true, Cutoffs: true, Think: time.Second}})
				if slices.ContainsFunc(report.Violations, func(v oracle.Violation) bool {
					return slices.ContainsFunc(c.want, func(text string) bool { return strings.Contains(v.Text, text) })
				}) {
					return
				}
				t.Logf("run %d: %.500s", run+1, report.Report)
			}
			t.Fatalf("no violation contained any of %q in 14 runs", c.want)
		})
	}
}
