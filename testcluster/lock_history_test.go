package testcluster

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/testcluster/internal/lockhistory"
)

// The chaos workloads are too slow to be summarized. Here, summaries count every lock of a busy name once, although a
// restart replays some of them, and the check rejects each kind of wrong history.
func TestLockHistoryOfBusyName(t *testing.T) {
	testutil.Slow(t)
	Run(t, Options{Nodes: 1}, func(t *testing.T, c *Cluster) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		m := c.machines[0]
		cl := c.Client()
		for i := range 150 {
			switch i {
			case 110:
				must(m.stop())
				must(m.start(t.Context()))
			case 130:
				m.kill(true)
				must(m.start(t.Context()))
			}
			c.Leader()
			_, err := cl.Acquire(t.Context(), "busy", "worker", time.Minute)
			must(err)
			must(cl.Release(t.Context(), "busy"))
		}
		applied, err := c.settle()
		must(err)
		counts, err := c.checkLockHistories(applied)
		if err != nil || counts.Summarized == 0 || counts.Recorded+counts.Summarized != 150 {
			t.Fatalf("%v, error %v; want 150 locks, some of them in summaries", counts, err)
		}

		journal, err := c.journal.Committed(applied)
		must(err)
		log, err := lockhistory.Replay(journal, c.journal.Began())
		must(err)
		for _, tc := range []struct {
			want   string
			change func(h *lockhistory.Node)
		}{
			{"never granted", func(h *lockhistory.Node) { h.Records[0].Token = 1000 }},
			{"the record of token", func(h *lockhistory.Node) { h.Records[0].Duration++ }},
			{"the record of token", func(h *lockhistory.Node) { h.Records[0].End = sema.EndExpired }},
			{"more than one record", func(h *lockhistory.Node) { h.Records = append(h.Records, h.Records[0]) }},
			{"in no record, summary or gap", func(h *lockhistory.Node) { h.Summaries = nil }},
			{"the summaries of", func(h *lockhistory.Node) { h.Summaries = slices.Repeat(h.Summaries, 2) }},
			{"no fault explains", func(h *lockhistory.Node) { h.Coverage.Gaps = []sema.HistoryGap{{Reason: "snapshot"}} }},
			{"only in a gap", func(h *lockhistory.Node) {
				h.Records = nil
				h.Coverage.Gaps = []sema.HistoryGap{{To: time.Now(), Reason: "snapshot"}}
			}},
		} {
			h, err := m.readHistory(applied)
			must(err)
			tc.change(&h)
			if _, err := log.Check(h); err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("Check returned %v, want an error with %q", err, tc.want)
			}
		}
	})
}

// See "Locks that were lost" in docs/operating/history.md.
func TestLockLostInOutageIsRecordedAsReleased(t *testing.T) {
	testutil.Slow(t)
	Run(t, Options{Nodes: 1}, func(t *testing.T, c *Cluster) {
		id := c.Leader().ID()
		lock, err := c.Client().Lock(t.Context(), "job", client.LockOptions{})
		if err != nil {
			t.Fatal(err)
		}
		c.Kill(id)
		<-lock.Context().Done()
		c.Start(id)
		c.Leader()
		if err := lock.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
		applied, err := c.settle()
		if err != nil {
			t.Fatal(err)
		}
		h, err := c.machines[0].readHistory(applied)
		if err != nil {
			t.Fatal(err)
		}
		var ends []sema.EndCause
		for _, record := range h.Records {
			ends = append(ends, record.End)
		}
		if want := []sema.EndCause{sema.EndReleased}; !slices.Equal(ends, want) {
			t.Errorf("the locks ended as %v, want %v", ends, want)
		}
	})
}
