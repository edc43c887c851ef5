//go:build failpoint

package testcluster

import (
	"slices"
	"testing"

	"github.com/semanode/sema/internal/lib/failpoint"
	"github.com/semanode/sema/internal/testkit/oracle"
)

func TestFailpointOperatorFaults(t *testing.T) {
	for _, c := range []struct {
		what           failpoint.Break
		fault, verdict string
	}{
		{failpoint.CopiesAccepted, "clone", verdictCopyStops},
		{failpoint.SilentDivergence, "revert", verdictRevertNoticed},
	} {
		t.Run(c.fault, func(t *testing.T) {
			failpoint.Set(c.what)
			defer failpoint.Set(failpoint.Nothing)
			for range 5 { // a third of the reverts cause no conflict
				opts := withOperatorFault(t, c.fault)
				opts.Artifacts = t.TempDir()
				violations := chaos(t, opts).Violations
				for _, v := range violations {
					t.Logf("%s: %.200s", v.Verdict, v.Text)
				}
				if slices.ContainsFunc(violations, func(v oracle.Violation) bool { return v.Verdict == c.verdict }) {
					return
				}
			}
			t.Error("not detected in 5 runs")
		})
	}
}
