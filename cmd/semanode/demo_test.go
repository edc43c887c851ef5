package main

import (
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

func TestDemoPassesItsChecks(t *testing.T) {
	t.Parallel()
	temp := dataDir(t)
	p := startEnv(t, []string{"TMPDIR=" + temp}, "demo", "--workers", "2", "--duration", "8s")
	text := p.result().mustSucceed(t)
	expectContains(t, text, "3 nodes started", "killing the leader", "  ok    ", "sections ran", "mutual exclusion", "no lost updates", "fencing tokens increased: 0 out of order", "the longest pause was ")
	if strings.Contains(text, "FAIL") || strings.Count(text, "\n  ok    ") != 4 {
		t.Errorf("unexpected output:\n%s", text)
	}
	for line := range strings.Lines(text) {
		if len(strings.TrimSuffix(line, "\n")) > 80 {
			t.Errorf("got a line of more than 80 columns: %q", line)
		}
	}
	t.Log(text[strings.Index(text, "\n\n"):])
	if left := contents(t, temp); len(left) != 0 {
		t.Errorf("demo left %d files behind", len(left))
	}
}

// Ctrl-C stops the demo, which prints a summary of the results so far.
func TestDemoPrintsSummaryAfterInterrupt(t *testing.T) {
	t.Parallel()
	p := start(t, "demo", "--duration", "1h", "--workers", "3", "--permits", "3")
	some := regexp.MustCompile(`s  [1-9]\d* critical sections so far`) // at least one section must have finished
	testutil.Until(t, "sections have run", func() bool { return some.MatchString(p.stdout.String()) })
	p.signal(syscall.SIGINT)
	r := p.result()
	if line := r.mustFail(t, exitFailed); line != "interrupted" {
		t.Errorf("unexpected output %q", line)
	}
	expectContains(t, r.stdout, "stopped before the leader was killed", "at most 3 concurrent holders")
}
