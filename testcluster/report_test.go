package testcluster_test

import (
	"strings"
	"testing"

	"github.com/semanode/sema/testcluster"
)

// A program outside of this module can name the type of every result in a report.
func TestChaosReportHasPublicTypes(t *testing.T) {
	report := testcluster.ChaosReport{Report: testcluster.Report{
		Coverage:   testcluster.Coverage{MultiLocks: 7},
		Violations: []testcluster.Violation{{Verdict: "exclusion", Text: "two holders"}},
		Skipped:    []testcluster.Note{{Verdict: "by the log", Text: "no journal"}},
	}}
	if report.OK() {
		t.Error("a report with a violation is OK")
	}
	for _, want := range []string{"7 multi-locks", "exclusion: two holders", "by the log: no journal"} {
		if !strings.Contains(report.String(), want) {
			t.Errorf("the report lacks %q:\n%s", want, report)
		}
	}
}
