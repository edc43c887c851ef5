//go:build failpoint

package testcluster

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/internal/lib/failpoint"
	"github.com/semanode/sema/internal/testkit/oracle"
	"github.com/semanode/sema/testcluster/internal/feature"
)

// TestFailpointsOfCombinedFeatures restores bugs that appear only when features meet, and passes if a mixed run
// that includes those features reports them.
func TestFailpointsOfCombinedFeatures(t *testing.T) {
	for _, c := range []struct {
		name          string
		what          failpoint.Break
		features      feature.Set
		verdict, text string
	}{
		{"a repeated multi-lock is rejected but held", failpoint.ReclaimForgotten, feature.HTTP | feature.Also,
			"rejection is final", "got 409"},
		{"raising the feature level drops grants", failpoint.LevelDropsGrants, feature.Upgrade, "grant delivered", "burst/"},
		{"waiting multi-locks exceed the quota on names", failpoint.NamesUncounted, feature.Quotas | feature.Also | feature.Wait,
			"by the log", "requested names"},
	} {
		t.Run(c.name, func(t *testing.T) {
			failpoint.Set(c.what)
			defer failpoint.Set(failpoint.Nothing)
			const runs = 60
			for run := range runs {
				report := chaos(t, Mixed(ChaosOptions{Duration: 3 * time.Minute, Gap: time.Minute, MinOps: 1, Artifacts: t.TempDir(),
					Options:  Options{ElectionTimeout: 5 * time.Second},
					Workload: Workload{Clients: 2, HTTPWorkers: 2, Semaphores: 6, Think: time.Second, Timeout: time.Second}}, c.features))
				if slices.ContainsFunc(report.Violations, func(v oracle.Violation) bool {
					return v.Verdict == c.verdict && strings.Contains(v.Text, c.text)
				}) {
					t.Logf("detected in run %d", run+1)
					return
				}
				t.Logf("run %d, %v: %.500s", run+1, report.mix, report.Report)
			}
			t.Fatalf("the check %q did not fail in %d runs", c.verdict, runs)
		})
	}
}
