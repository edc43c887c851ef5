package chaoscmd

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/internal/testutil"
)

func textOf(t *testing.T, rep report) string {
	t.Helper()
	var text strings.Builder
	testutil.Must(t, rep.print(output.Printer{W: &text}))
	return text.String()
}

func TestTimelineHasTheTimeOfDayInOneZone(t *testing.T) {
	summer := time.Date(2027, 11, 7, 1, 59, 59, 5e8, time.FixedZone("NDT", -9000))
	winter := summer.Add(time.Second).In(time.FixedZone("NST", -12600))
	text := textOf(t, report{Result: "failed", Timeline: []event{
		{Time: summer, Kind: "grant", Text: `worker 2 acquires "account" with token 1798635600482913`},
		{Time: winter, Kind: "release", Text: "worker 2 releases token 1798635600482913"},
	}})
	for _, want := range []string{"UTC-02:30:\n", "  01:59:59.500  grant    worker 2", "  02:00:00.500  release  worker 2"} {
		if strings.Count(text, want) != 1 {
			t.Errorf("want %q once in:\n%s", want, text)
		}
	}
	for line := range strings.SplitSeq(text, "\n") {
		if len(line) > 80 {
			t.Errorf("%d columns: %s", len(line), line)
		}
	}
}

func TestReportNamesUntriedClosingFaults(t *testing.T) {
	for list, want := range map[string]string{
		"all":            "not tried: outage and restart;",
		"kill,outage":    "not tried: restart;",
		"all,restart":    "not tried: outage;",
		"restart,outage": "",
		"none":           "not tried: outage and restart;",
	} {
		names, err := parseFaults(list)
		testutil.Must(t, err)
		rep := report{Result: "passed", Grants: 1}
		for _, name := range names {
			rep.Faults = append(rep.Faults, tally{Name: name})
		}
		text := textOf(t, rep)
		if !strings.Contains(text, want) || strings.Contains(text, "not tried") != (want != "") {
			t.Errorf("--faults %s: want %q in:\n%s", list, want, text)
		}
	}
}

func TestAllKeepsItsSchedule(t *testing.T) {
	names, err := parseFaults("all")
	if err != nil || !slices.Equal(names, []string{"pause", "partition", "kill", "revoke", "leader", "responses"}) {
		t.Errorf("got %v, %v", names, err)
	}
}

func TestClosingFaultsNeedNoEffect(t *testing.T) {
	r := &run{options: options{check: "check"}, grants: 9}
	r.report = report{Check: &checkResult{}, Faults: []tally{
		{Name: "kill", Injected: 1, Effective: 1}, {Name: "outage", closing: true}, {Name: "restart", Injected: 1, closing: true}}}
	if err := r.conclude(nil); err != nil {
		t.Errorf("%v: %q", err, r.report.Advice)
	}
}

func TestAdviceNamesTheCauseInsteadOfALongerRun(t *testing.T) {
	for want, c := range map[string]coverage{
		`no worker took "job" again`: {Name: "job", Contended: true, abandoned: true},
		`--ignore "job"`:             {Name: "job", Contended: true, mayBeQueue: true},
	} {
		r := &run{options: options{check: "check", faults: []string{"pause"}}, grants: 9}
		pauses := tally{Name: "pause", Injected: 1, Effective: 1}
		r.report = report{Check: &checkResult{}, Faults: []tally{pauses}, Names: []coverage{c}}
		if c.abandoned {
			r.report.Faults = append(r.report.Faults, tally{Name: "kill"})
		}
		advice := strings.Join(r.advice(), "\n")
		if !strings.Contains(advice, want) || strings.Contains(advice, "--duration") {
			t.Errorf("want %q and no --duration in:\n%s", want, advice)
		}

		r.report = report{Check: &checkResult{}, Faults: []tally{pauses}, Names: []coverage{c}}
		r.report.Names[0].Overlapping = minPauses
		r.report.Names[0].Sequential = minPauses
		if advice := r.advice(); len(advice) > 0 {
			t.Errorf("a tested group makes the run inconclusive: %q", advice)
		}
	}
}
