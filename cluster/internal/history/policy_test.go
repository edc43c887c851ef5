package history

import (
	"fmt"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
)

func TestFloodSparesCronJobs(t *testing.T) {
	testutil.Slow(t)
	for name, flood := range map[string]func(n *node, i int){
		"busy name":    func(n *node, _ int) { n.inject("jobs/busy", time.Millisecond, sema.EndReleased) },
		"long holders": func(n *node, _ int) { n.inject("jobs/busy", time.Hour, sema.EndReleased) },
		"expiries":     func(n *node, _ int) { n.inject("jobs/busy", time.Second, sema.EndExpired) },
		"new names":    func(n *node, i int) { n.inject(fmt.Sprint("jobs/", i), time.Millisecond, sema.EndReleased) },
		"many names":   func(n *node, i int) { n.inject(fmt.Sprint("jobs/", i%2000), time.Millisecond, sema.EndReleased) },
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t, func(c *Config) { c.MaxBytes = 1e6 })
			n.inject("jobs/0001", 0, sema.EndReleased) // resembles the flood, but is known before it
			n.pass(time.Minute)
			const runs, floodPerRun = 150, 200
			for run := range runs {
				for i := range floodPerRun {
					flood(n, run*floodPerRun+i)
					n.pass(10 * time.Second / floodPerRun)
				}
				n.inject("jobs/0001", 0, sema.EndReleased)
				if run >= 50 { // first seen during the flood
					n.inject("jobs/report", 0, sema.EndReleased)
				}
				if run == 100 {
					n.Close(true)
					n.start()
				}
			}
			n.sync()
			for name, want := range map[string]int{"jobs/0001": runs + 1, "jobs/report": runs - 50} {
				if got := len(n.query(sema.HistoryQuery{Prefix: name, Exact: true}).Records); got != want {
					t.Errorf("%s has %d records, want %d", name, got, want)
				}
			}
			h := n.query(sema.HistoryQuery{Limit: 1000})
			if total := len(h.Records) + summarized(h); len(h.Coverage.Gaps) == 0 && total != int(n.token) {
				t.Errorf("%d of %d locks, and no gap", total, n.token)
			}
			if size := n.Stats.Bytes.Load(); size > 1e6 || len(h.Coverage.Rules) == 0 {
				t.Errorf("%d bytes, rules %q", size, h.Coverage.Rules)
			}
		})
	}
}

func TestBusyNameKeepsNotableLocks(t *testing.T) {
	n := newNode(t)
	for range 300 {
		n.inject("a", time.Millisecond, sema.EndReleased)
	}
	n.inject("a", time.Millisecond, sema.EndForced)
	n.inject("a", time.Minute, sema.EndReleased)
	n.sync()
	if s := n.expect(102).Summaries; len(s) != 1 || s[0].Locks != 200 || s[0].FirstToken != 101 || s[0].LastToken != 300 {
		t.Errorf("summaries: %+v", s)
	}
	n.pass(9 * time.Minute)
	n.inject("a", time.Millisecond, sema.EndReleased)
	n.expect(103)
}
