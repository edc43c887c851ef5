package browsertest_test

import (
	"maps"
	"net/url"
	"slices"
	"sync"
	"testing"
	"time"
)

func TestSummariesAreNoMatchesForUnusedName(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	var working sync.WaitGroup
	for names := range slices.Chunk(numbered("order/%04d", 1500), 10) {
		working.Go(func() {
			for _, name := range names {
				info, err := by.Acquire(t.Context(), name, "worker", time.Hour)
				if err == nil {
					_, err = by.ReleaseToken(t.Context(), name, info.Token)
				}
				if err != nil {
					t.Errorf("lock %s: %v", name, err)
				}
			}
		})
	}
	working.Wait()

	p := open(t, c.url(0)+"?view=history&prefix=order/never&exact=true")
	p.shows("#query-status", "No certain matches.", "may include matching locks")
	p.shows("#possible-section", "Summaries that may match", "summary of")
	p.hides("#records-table")
	p.hides("#timeline-figure")
	p.lacks("summarized lock")

	c.hold(by, "order/never", "alice")
	p.reload()
	p.shows("#query-status", "1 lock, as of")
	p.shows("#records", "alice")
	p.until(`records.rows.length === 1 && records.getBoundingClientRect().bottom < possible.getBoundingClientRect().top`)
}

func TestSummaryCountsOnlyIfAllItsLocksMatch(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		query   string
		changes object // of a summary of the prefix "order/" in the last hour
		counts  bool
	}{
		{"", nil, true},
		{"prefix=ord", nil, true},
		{"prefix=order/1", nil, false},
		{"prefix=order/&exact=true", nil, false},
		{"prefix=order/&exact=true", object{"prefix": false}, true},
		{"owner=API", nil, true},
		{"owner=api-1", nil, false},
		{"owner=api", object{"moreOwners": true}, false},
		{"token=5", nil, false},
		{"since=2h&until=1m", nil, true},
		{"since=30m", nil, false},
		{"until=30m", nil, false},
	} {
		t.Run(url.PathEscape(tt.query), func(t *testing.T) {
			summary := object{"name": "order/", "prefix": true, "locks": 7, "expired": 0, "waited": "0s", "held": "1s", "from": ago(time.Hour),
				"to": ago(10 * time.Minute), "firstToken": "1", "lastToken": "9", "owners": []string{"api-1", "api-2"}}
			maps.Copy(summary, tt.changes)
			s := incident()
			s.semaphores = []object{}
			s.history["records"] = []object{}
			s.history["summaries"] = []object{summary}
			p := open(t, s.serve(t)+"?view=history&"+tt.query)
			table, status := "#possible", "No certain matches."
			if tt.counts {
				table, status = "#records", "7 summarized locks,"
			}
			p.shows(table, "summary of 7 locks")
			p.shows("#query-status", status)
		})
	}
}
