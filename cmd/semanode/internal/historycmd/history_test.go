package historycmd

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
)

// fakeSource returns its history in pages of at most two records.
type fakeSource struct {
	history   sema.History
	ranking   sema.Ranking
	noLeader  bool
	laterNode string // if set, it serves all pages but the first
	width     int    // of the terminal, or 0 for a pipe

	stderr  strings.Builder
	queries []sema.HistoryQuery
	by      sema.RankBy
}

func (s *fakeSource) serve(ctx context.Context, q sema.HistoryQuery) error {
	s.queries = append(s.queries, q)
	if s.noLeader && !q.Stale {
		<-ctx.Done()
		return sema.ErrNoLeader
	}
	return ctx.Err()
}

func (s *fakeSource) History(ctx context.Context, q sema.HistoryQuery) (sema.History, error) {
	page := s.history
	start, _ := strconv.Atoi(q.After)
	page.Records = page.Records[start:]
	if start > 0 && s.laterNode != "" {
		page.Coverage.Node = s.laterNode
	}
	if n := min(2, q.Limit); len(page.Records) > n {
		page.Records = page.Records[:n]
		page.Summaries = nil
		page.Next = strconv.Itoa(start + n)
	}
	return page, s.serve(ctx, q)
}

func (s *fakeSource) Rank(ctx context.Context, q sema.HistoryQuery, by sema.RankBy) (sema.Ranking, error) {
	s.by = by
	return s.ranking, s.serve(ctx, q)
}

// run runs the command in Berlin, at 09:00 on 2026-12-26.
func (s *fakeSource) run(t *testing.T, args ...string) (string, error) {
	cmd := &cobra.Command{}
	o := addFlags(cmd)
	json := cmd.Flags().Bool("json", false, "")
	if err := cmd.ParseFlags(args); err != nil {
		t.Fatal(err)
	}
	q, err := o.query(cmd, cmd.Flags().Args(), timeIn(t, "Europe/Berlin", "2026-12-26T08:00:00Z"))
	if err != nil {
		return "", err
	}
	q.brief = s.width > 0
	var out strings.Builder
	r := reader{source: s, stderr: &s.stderr, leaderWait: time.Second, request: func(f func(context.Context) error) error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		return f(ctx)
	}}
	err = r.run(q, output.Printer{W: &out, JSON: *json, Width: s.width})
	return out.String(), err
}

// expect runs the command and checks that its output contains the texts, except for those that start with "!".
func (s *fakeSource) expect(t *testing.T, args string, texts ...string) {
	t.Helper()
	out, err := s.run(t, strings.Fields(args)...)
	for _, text := range texts {
		if text, absent := strings.CutPrefix(text, "!"); err != nil || strings.Contains(out, text) == absent {
			t.Errorf("history %s: got %v and\n%s\nwant %q to be present: %t", args, err, out, text, !absent)
		}
	}
}

var night = time.Date(2026, 12, 26, 1, 10, 0, 0, time.UTC)

func sample() *fakeSource {
	coverage := sema.HistoryCoverage{Node: "n1", Rules: []string{"Short locks are summarized."},
		Gaps: []sema.HistoryGap{{To: night, Reason: "retention"},
			{From: night.Add(time.Hour), To: night.Add(2 * time.Hour), Reason: "crash"}}}
	usage := sema.Usage{Name: "jobs/hot/", Prefix: true, Locks: 900, Expired: 2, Waited: 90 * time.Second,
		Held: 1234567 * time.Microsecond}
	return &fakeSource{ranking: sema.Ranking{Names: []sema.Usage{usage}, Approximate: true, Coverage: coverage}, history: sema.History{
		Records: []sema.HistoryRecord{
			{Parts: []sema.Part{{Name: "jobs/a"}, {Name: "gpu", Permits: 4}}, Token: 9, Owner: "c", WaitUnknown: true, GrantedAt: night,
				Duration: time.Hour},
			{Parts: []sema.Part{{Name: "jobs/b"}}, Token: 8, Owner: "b", Identity: "cron", Waited: time.Second, GrantedAt: night,
				Duration: 5 * time.Minute, End: sema.EndExpired},
			{Parts: []sema.Part{{Name: "jobs/c"}}, Token: 7, Owner: "a", GrantedAt: night,
				Duration: 5 * time.Minute, End: sema.EndMaximum},
		},
		Summaries: []sema.HistorySummary{{Usage: usage, From: night, To: night.Add(time.Hour), FirstToken: 10, LastToken: 950,
			Owners: []string{"w1"}, MoreOwners: true}},
		Coverage: coverage}}
}

func TestTextShowsRecordsSummariesAndGaps(t *testing.T) {
	const want = `Locks with prefix "jobs/", held between 2026-12-26 02:14:00 CET and 2026-12-26 02:14:59 CET (UTC+01:00).

NAME          TOKEN  OWNER  IDENTITY  MODE                        WAITED   GRANTED                  DURATION  END
jobs/a + gpu  9      c      -         exclusive + 1 of 4 permits  unknown  2026-12-26 02:10:00 CET  1h0m0s    still held
jobs/b        8      b      cron      exclusive                   1s       2026-12-26 02:10:00 CET  5m0s      expired
jobs/c        7      a      -         exclusive                   0s       2026-12-26 02:10:00 CET  5m0s      maximum reached

These locks were too frequent to record one by one. Some of them may match:

NAME                 LOCKS  EXPIRED  WAITED  HELD   FROM                     TO                       TOKENS  OWNERS
jobs/hot/* (prefix)  900    2        1m30s   1.23s  2026-12-26 02:10:00 CET  2026-12-26 03:10:00 CET  10-950  w1, …

Gaps: node n1 may have no record of locks that ended
  before 2026-12-26 02:10:00 CET: the records were deleted for their age or size
  from 2026-12-26 03:10:00 CET to 2026-12-26 04:10:00 CET: the node crashed before it saved the records
Another node may have these records: use --stale with its address as --endpoints.

Rules:
  Short locks are summarized.
`
	if got, err := sample().run(t, "jobs/", "--at", "02:14"); err != nil || got != want {
		t.Errorf("got %v and\n%s\nwant\n%s", err, got, want)
	}
}

func TestFlagsBecomeQuery(t *testing.T) {
	s := new(fakeSource)
	s.expect(t, "a --exact --since 2h --until 08:30 --token 7 --owner host --limit 5000 --json",
		`"since":"2026-12-26T06:00:00Z","until":"2026-12-26T07:30:59.999999999Z"`, `"records":[]`, `"complete":true`)
	q := s.queries[0]
	q.Since, q.Until = q.Since.UTC(), q.Until.UTC()
	want := sema.HistoryQuery{Prefix: "a", Exact: true, Since: night.Add(290 * time.Minute), Until: night.Add(381*time.Minute - 1),
		Token: 7, Owner: "host", Limit: 1000}
	if q != want {
		t.Errorf("got %+v, want %+v", q, want)
	}
}

func TestEmptyResultStatesWhetherItIsCertain(t *testing.T) {
	s := new(fakeSource)
	s.expect(t, "--token 4711", "This is certain", "does not record reservations")
	s.expect(t, "--token 4711 --stale", "This is not certain", "may lack recent locks")
	s.expect(t, "--top", "This is certain")
	s.history.Summaries = sample().history.Summaries
	s.expect(t, "--token 4711", "!certain", "may match")
	s.history = sema.History{Coverage: sample().history.Coverage}
	s.expect(t, "--token 4711", "This is not certain", "crashed")
	s.expect(t, "--token 4711 --json", `"complete":false`)
}

func TestLimitAppliesToAllPages(t *testing.T) {
	s := sample()
	s.history.Coverage.Gaps = nil
	s.expect(t, "--limit 1", "jobs/a", "!jobs/b", "raise --limit")
	s.expect(t, "--limit 1 --json", `"more":true,"complete":false`, `!"next"`)
	s.expect(t, "--limit 0", "jobs/c", "!raise --limit")
}

func TestFallsBackToAnyNodeWithoutLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := sample()
		s.noLeader = true
		s.expect(t, "", "jobs/c", "The leader did not respond. This is the history of node n1")
		s.expect(t, "--top --json", `"stale":true`, "jobs/hot/")
	})
}

func TestTopRanksByChosenTotal(t *testing.T) {
	for args, by := range map[string]sema.RankBy{"--top": sema.ByWaited, "--top --by held": sema.ByHeld, "--by expired": sema.ByExpired} {
		s := sample()
		s.expect(t, args, "jobs/hot/* (prefix)  900", "lower bounds", "Gaps:", "Rules:")
		if s.by != by || s.queries[0].Limit != defaultTopLimit {
			t.Errorf("%s: ranked by %d with %+v", args, s.by, s.queries[0])
		}
	}
}

func TestOutputIsEscaped(t *testing.T) {
	const text = "x\u202e\x1b[2J\nforged"
	s := sample()
	h := &s.history
	h.Records[0].Owner = text
	h.Records[0].Identity = text
	h.Records[0].Parts[0].Name = text
	h.Summaries[0].Name = text
	h.Summaries[0].Owners[0] = text
	h.Coverage.Node = text
	h.Coverage.Rules[0] = text
	h.Coverage.Gaps[0].Reason = text
	for _, args := range []string{"", "--json"} {
		s.expect(t, args+" a\u202e", "!\u202e", "!\x1b", "!\nforged")
	}
}

func TestInvalidFlagsAreUsageErrors(t *testing.T) {
	for args, want := range map[string]string{
		"--at teatime":             "a time such as",
		"--at=":                    "a time such as",
		"--since 2026-12-27":       "a time in the past",
		"--at 02:14 --until 03:00": "cannot be combined",
		"--since 1h --until 2h":    "at or after since",
		"--token 0":                "at least 1",
		"--limit -1":               "no limit",
		"--exact":                  "a name",
		"--top held":               "use --by held",
	} {
		s := new(fakeSource)
		if _, err := s.run(t, strings.Fields(args)...); exit.Code(err) != exit.Usage || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want a usage error with %q", args, err, want)
		}
	}
}

func TestTextExplainsBlockingAndFailedWaits(t *testing.T) {
	s := sample()
	s.expect(t, "", "!BLOCKED-UNTIL", "!minimum hold time")
	s.expect(t, "--top", "!FAILED-WAITS")
	s.history.Records[2].End = sema.EndReleased
	s.history.Records[2].BlockedUntil = night.Add(time.Hour)
	s.history.Coverage.Gaps[1].RecordedBy = "n3"
	s.ranking.Names[0].FailedWaits = 5
	s.expect(t, "", "BLOCKED-UNTIL", "released    2026-12-26 03:10:00 CET\n", "minimum hold time", "!no leader", "node n3 has the records")
	s.expect(t, "--json", `"blockedUntil":"2026-12-26T02:10:00Z"`, `"recordedBy":"n3"`)
	s.expect(t, "--top", "FAILED-WAITS  WAITING\n", "5             0\n")
}

func TestPagesFromDifferentNodesAreNotComplete(t *testing.T) {
	s := sample()
	s.history.Coverage.Gaps = nil
	s.expect(t, "--json", `"complete":true`)
	s.laterNode = "n2"
	s.expect(t, "--json", `"complete":false`)
	s.expect(t, "", "Several nodes supplied this result")
}
