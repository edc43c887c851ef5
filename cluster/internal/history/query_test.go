package history

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

func TestRecordsCauseAndDuration(t *testing.T) {
	const s = time.Second
	release := fsm.Command{Kind: fsm.Release}
	for name, c := range map[string]struct {
		terms    *sema.Terms
		after    time.Duration
		commands []fsm.Command
		end      sema.EndCause
		duration time.Duration
	}{
		"held":          {nil, 5 * s, []fsm.Command{{Kind: fsm.Query}}, sema.StillHeld, 5 * s},
		"released":      {nil, 5 * s, []fsm.Command{release}, sema.EndReleased, 5 * s},
		"not reclaimed": {nil, 90 * s, []fsm.Command{{Kind: fsm.Query}}, sema.EndExpired, 60 * s},
		"reclaimed":     {nil, 90 * s, []fsm.Command{{Kind: fsm.Expire, Deadline: fsm.Time(60 * s)}}, sema.EndExpired, 60 * s},
		"released late": {nil, 90 * s, []fsm.Command{release}, sema.EndExpired, 60 * s},
		"forced":        {nil, 5 * s, []fsm.Command{{Kind: fsm.ForceRelease}}, sema.EndForced, 5 * s},
		"revoked":       {nil, 5 * s, []fsm.Command{{Kind: fsm.Revoke}, release}, sema.EndRevoked, 5 * s},
		"maximum":       {&sema.Terms{AtMost: 2 * s}, 5 * s, []fsm.Command{release}, sema.EndMaximum, 5 * s},
		"finished":      {&sema.Terms{AtLeast: 30 * s}, 5 * s, []fsm.Command{release, release}, sema.EndReleased, 5 * s},
		"finished and removed": {&sema.Terms{AtLeast: 30 * s}, 5 * s, []fsm.Command{release, {Kind: fsm.ForceRelease}},
			sema.EndReleased, 5 * s},
		"multi-lock": {&sema.Terms{Also: sema.NewParts(sema.Part{Name: "b"})}, 5 * s, []fsm.Command{release}, sema.EndReleased, 5 * s},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			token := n.acquire("a", c.terms)
			n.expect(1)
			n.pass(c.after)
			for _, command := range c.commands {
				command.Name = "a"
				command.Token = token
				n.check(n.apply(command).Err)
			}
			n.sync()
			r := n.expect(1).Records[0]
			if r.End != c.end || r.Duration != c.duration || r.Token != token || r.Owner != "owner of a" || !r.GrantedAt.Equal(epoch) {
				t.Errorf("got %+v, want %v after %v", r, c.end, c.duration)
			}
		})
	}
}

func TestRecordsWaitAndMode(t *testing.T) {
	n := newNode(t)
	token := n.acquire("a", nil)
	n.apply(fsm.Command{Kind: fsm.Acquire, Name: "a", Owner: "waiter", Timeout: time.Minute, Wait: true,
		Terms: &sema.Terms{Permits: 4, Weight: 2}, Attempt: sema.Attempt{Client: sema.ClientID{1}, Seq: 1, LowestOpen: 1}})
	n.pass(3 * time.Second)
	n.release("a", token)
	n.compact()
	for range 2 { // held, then released
		r := n.expect(2).Records[0]
		if r.Waited != 3*time.Second || r.WaitUnknown || r.Parts[0] != (sema.Part{Name: "a", Permits: 4, Weight: 2}) {
			t.Errorf("got %+v", r)
		}
		n.release("a", token+1)
	}
	other := newNode(t)
	other.restore(n.snapshot, n.config.SnapshotIndex)
	if r := other.expect(1, reasonSnapshot).Records[0]; !r.WaitUnknown {
		t.Errorf("after a snapshot: %+v", r)
	}
}

func TestQueryConditionsAndPages(t *testing.T) {
	n := newNode(t)
	n.cycles("a", 2)
	n.sync()
	n.cycles("ab", 1)
	n.cycles("b", 1)
	n.acquire("a", nil)
	n.acquire("ab", nil)
	at := epoch.Add(15 * time.Second)
	for _, c := range []struct {
		q    sema.HistoryQuery
		want []uint64
	}{
		{sema.HistoryQuery{}, []uint64{6, 5, 4, 3, 2, 1}},
		{sema.HistoryQuery{Prefix: "a"}, []uint64{6, 5, 3, 2, 1}},
		{sema.HistoryQuery{Prefix: "a", Exact: true}, []uint64{5, 2, 1}},
		{sema.HistoryQuery{Since: at, Until: at}, []uint64{2}},
		{sema.HistoryQuery{Since: epoch.Add(35 * time.Second)}, []uint64{6, 5, 4}},
		{sema.HistoryQuery{Token: 2}, []uint64{2}},
		{sema.HistoryQuery{Token: 5}, []uint64{5}},
		{sema.HistoryQuery{Owner: "of ab"}, []uint64{6, 3}},
		{sema.HistoryQuery{Owner: "OF aB"}, []uint64{6, 3}},
	} {
		for c.q.Limit = range 4 {
			if got := tokensOf(n.query(c.q)); !slices.Equal(got, c.want) {
				t.Errorf("%+v: got %v, want %v", c.q, got, c.want)
			}
		}
	}
	if _, err := n.History(t.Context(), sema.HistoryQuery{After: "1.2.3x"}, nil); !errors.Is(err, sema.ErrInvalid) {
		t.Errorf("invalid page token: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := n.History(ctx, sema.HistoryQuery{}, nil); !errors.Is(err, context.Canceled) {
		t.Errorf("canceled query: %v", err)
	}
}

func TestLargePageEndsEarly(t *testing.T) {
	n := newNode(t)
	for i := range 1000 {
		name := fmt.Sprintf("%0512d", i)
		n.apply(fsm.Command{Kind: fsm.Acquire, Name: name, Owner: strings.Repeat("o", 256), Timeout: time.Minute})
	}
	page, err := n.History(t.Context(), sema.HistoryQuery{Limit: 1000}, nil)
	if err != nil || page.Next == "" || len(n.query(sema.HistoryQuery{Limit: 1000}).Records) != 1000 {
		t.Errorf("%d records, next %q, error %v", len(page.Records), page.Next, err)
	}
}

func TestMatchesOnlyByReadableNames(t *testing.T) {
	n := newNode(t)
	token := n.acquire("secret", &sema.Terms{Also: sema.NewParts(sema.Part{Name: "open/a"})})
	for range 2 { // held, then released
		h := n.query(sema.HistoryQuery{}, "open/")
		if len(h.Records) != 1 || !slices.Equal(h.Records[0].Parts, []sema.Part{{Name: "secret"}, {Name: "open/a"}}) {
			t.Errorf("got %+v", h.Records)
		}
		if h := n.query(sema.HistoryQuery{Prefix: "secret"}, "open/"); len(h.Records) > 0 {
			t.Errorf("matched by a hidden name: %+v", h.Records)
		}
		n.release("secret", token)
	}
}

func TestPartlyReadableSummaryBecomesAGap(t *testing.T) {
	n := newNode(t)
	n.pass(time.Hour)
	for i := range 1100 {
		n.inject(fmt.Sprint("job/", i), 0, sema.EndReleased)
	}
	gap := []sema.HistoryGap{{From: n.now(), To: n.now(), Reason: "summarized"}}
	for _, tc := range []struct {
		query  sema.HistoryQuery
		within string
		want   []sema.HistoryGap
	}{
		{sema.HistoryQuery{}, "job/7", gap},
		{sema.HistoryQuery{Prefix: "job/1099", Exact: true}, "job/1", gap},
		{sema.HistoryQuery{Owner: "guess"}, "job/7", gap}, // the result must not confirm or rule out an owner
		{sema.HistoryQuery{Since: n.now().Add(time.Second)}, "job/7", nil},
		{sema.HistoryQuery{}, "open/", nil},
	} {
		if h := n.query(tc.query, tc.within); len(h.Summaries) > 0 || !slices.Equal(h.Coverage.Gaps, tc.want) {
			t.Errorf("%+v within %s: got %+v and the gaps %+v", tc.query, tc.within, h.Summaries, h.Coverage.Gaps)
		}
		r, err := n.Rank(t.Context(), tc.query, []string{tc.within}, sema.ByHeld)
		if err != nil || r.Approximate || !slices.Equal(r.Coverage.Gaps, tc.want) {
			t.Errorf("%+v within %s: got a ranking with Approximate = %v and the gaps %+v, %v", tc.query, tc.within, r.Approximate, r.Coverage.Gaps, err)
		}
	}
	if h := n.query(sema.HistoryQuery{Prefix: "job/7"}, "job/"); summarized(h) != 100 || len(h.Coverage.Gaps) > 0 {
		t.Errorf("a reader of the whole summary got %+v and the gaps %+v", h.Summaries, h.Coverage.Gaps)
	}
}

func TestRankCountsRecordsAndSummaries(t *testing.T) {
	n := newNode(t)
	for range 500 {
		n.inject("busy", time.Millisecond, sema.EndReleased)
	}
	n.inject("long", time.Hour, sema.EndReleased)
	n.inject("lost", time.Second, sema.EndExpired)
	for by, want := range map[sema.RankBy]sema.Usage{
		sema.ByWaited:  {Name: "busy", Locks: 500, Waited: 500 * time.Millisecond, Held: 500 * time.Millisecond},
		sema.ByHeld:    {Name: "long", Locks: 1, Waited: time.Millisecond, Held: time.Hour},
		sema.ByExpired: {Name: "lost", Locks: 1, Expired: 1, Waited: time.Millisecond, Held: time.Second},
	} {
		got, err := n.Rank(t.Context(), sema.HistoryQuery{Limit: 1}, nil, by)
		if err != nil || got.Approximate || !slices.Equal(got.Names, []sema.Usage{want}) {
			t.Errorf("by %d: got %+v, %v, want %+v", by, got.Names, err, want)
		}
	}
}

func TestRankingBoundsMemory(t *testing.T) {
	r := &ranking{names: map[string]*sema.Usage{}}
	addTotal(r, r.names, "early", sema.Usage{Waited: time.Hour})
	for i := range 2 * maxRanked {
		addTotal(r, r.names, fmt.Sprint(i), sema.Usage{Waited: 1})
	}
	addTotal(r, r.names, "late", sema.Usage{Waited: time.Hour})
	if len(r.names) > maxRanked || !r.approximate || r.names["early"] == nil || r.names["late"] == nil {
		t.Errorf("%d names, approximate %v, early %v, late %v", len(r.names), r.approximate, r.names["early"], r.names["late"])
	}
}
