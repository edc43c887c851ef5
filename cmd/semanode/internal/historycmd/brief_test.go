package historycmd

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
)

func TestDocumentedHistoryMatchesTerminal(t *testing.T) {
	s := &fakeSource{width: 80, history: sema.History{Records: []sema.HistoryRecord{{
		Parts: []sema.Part{{Name: "nightly-report"}}, Token: 1799156798482913, Owner: "cron@host-a:812", Waited: 1200 * time.Millisecond,
		GrantedAt: night.Add(-599 * time.Second), Duration: 869 * time.Second, End: sema.EndExpired}}}}
	got, err := s.run(t, "nightly-report", "--at", "02:14")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../../../docs/operating/history.md")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(page), "```text\n"+got+"```") {
		t.Errorf("history.md does not show\n%s", got)
	}
}

func TestSummariesAndGapsFitTerminal(t *testing.T) {
	for _, args := range [][]string{{"jobs/", "--at", "02:14"}, {"--top"}} {
		s := sample()
		s.width = 80
		got, err := s.run(t, args...)
		if err != nil || strings.Count(got, "jobs/hot/* (prefix)") != 1 {
			t.Errorf("history %s: got %v and\n%s\nwant one row for the summary", args, err, got)
		}
		for line := range strings.SplitSeq(got, "\n") {
			if len([]rune(line)) > s.width {
				t.Errorf("history %s: the line is too long: %s", args, line)
			}
		}
	}
}

func TestTerminalExplainsThatHeldLocksFillTheLimit(t *testing.T) {
	const note = "All of these locks are still held."
	s := sample() // only its first lock is still held
	s.expect(t, "--limit 1", "!"+note, "raise --limit")
	s.width = 80
	s.expect(t, "--limit 1", note, "raise --limit")
	s.expect(t, "--limit 1 --json", "!"+note)
	s.expect(t, "--limit 2", "!"+note, "raise --limit")

	s.history.Records = s.history.Records[:1]
	s.history.Next = "1"
	s.expect(t, "--limit 2", "!"+note, "too frequent", "raise --limit")

	s.history.Summaries = nil
	s.history.Next = ""
	s.expect(t, "", "still held", "!"+note, "!raise --limit")
}

func TestShortTimesAreUnambiguous(t *testing.T) {
	for _, c := range []struct{ now, at, want string }{
		{"2026-12-26T08:00:00Z", "2026-12-25T23:00:00Z", "00:00:00"},
		{"2026-12-26T08:00:00Z", "2026-12-25T22:59:59Z", "Dec 25 23:59:59"},
		{"2026-12-26T08:00:00Z", "2026-12-27T08:00:00Z", "Dec 27 09:00:00"},
		{"2026-12-26T08:00:00Z", "2025-12-26T08:00:00Z", "2025-12-26 09:00:00"},
		{"2026-10-25T08:00:00Z", "2026-10-25T00:30:00Z", "02:30:00 CEST"},
	} {
		now := timeIn(t, "Europe/Berlin", c.now)
		at := timeIn(t, "Europe/Berlin", c.at)
		for _, h := range []sema.History{
			{Records: []sema.HistoryRecord{{GrantedAt: now}, {GrantedAt: at.UTC()}}},
			{Records: []sema.HistoryRecord{{GrantedAt: now, BlockedUntil: at.UTC()}}},
			{Summaries: []sema.HistorySummary{{From: at.UTC(), To: now}}},
		} {
			if got := at.Format(shortLayout(h, now)); got != c.want {
				t.Errorf("at %s, %s is shown as %q, want %q", c.now, c.at, got, c.want)
			}
		}
	}
}

func TestWildcardWithoutMatchGetsHint(t *testing.T) {
	for _, c := range []struct {
		source *fakeSource
		args   string
		want   bool
	}{
		{new(fakeSource), "cron/*", true},
		{new(fakeSource), "cron/* --top", true},
		{new(fakeSource), "cron/", false},
		{sample(), "cron/*", false},
		{sample(), "cron/* --top", false},
	} {
		_, err := c.source.run(t, strings.Fields(c.args)...)
		if got := strings.Contains(c.source.stderr.String(), "matched by prefix"); err != nil || got != c.want {
			t.Errorf("history %s: got %v and %q, want a hint: %t", c.args, err, c.source.stderr.String(), c.want)
		}
	}
}
