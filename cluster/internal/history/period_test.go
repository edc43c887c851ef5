package history

import (
	"slices"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// enqueue adds a waiter for a name that is held.
func (n *node) enqueue(name string, seq uint64) sema.Attempt {
	a := sema.Attempt{Client: sema.ClientID{1}, Seq: seq, LowestOpen: 1}
	n.check(n.apply(fsm.Command{Kind: fsm.Acquire, Name: name, Owner: "waiter", Timeout: time.Minute, Wait: true, Attempt: a}).Err)
	return a
}

// expectRanking ranks by wait time, in a period that is given in seconds since the epoch.
func (n *node) expectRanking(since, until int, want ...sema.Usage) {
	n.t.Helper()
	q := sema.HistoryQuery{Since: epoch.Add(time.Duration(since) * time.Second), Until: epoch.Add(time.Duration(until) * time.Second)}
	got, err := n.Rank(n.t.Context(), q, nil, sema.ByWaited)
	n.check(err)
	if !slices.Equal(got.Names, want) {
		n.t.Errorf("from %d s to %d s: got %+v, want %+v", since, until, got.Names, want)
	}
}

func TestRankCountsOnlyTimeWithinPeriod(t *testing.T) {
	n := newNode(t)
	n.acquire("election", nil)
	standby := n.enqueue("election", 1)
	n.pass(40 * time.Second)
	n.acquire("checkout", nil)
	n.enqueue("checkout", 2)
	n.enqueue("checkout", 3)
	n.pass(5 * time.Second)
	checkout := sema.Usage{Name: "checkout", Locks: 1, Held: 5 * time.Second, Waited: 10 * time.Second, Waiting: 2}
	election := sema.Usage{Name: "election", Locks: 1, Held: 5 * time.Second, Waited: 5 * time.Second, Waiting: 1}
	n.expectRanking(40, 100, checkout, election)
	n.expectRanking(10, 15, election)
	n.expectRanking(10, 10, sema.Usage{Name: "election", Locks: 1, Held: 45 * time.Second, Waited: 45 * time.Second, Waiting: 1})

	n.apply(fsm.Command{Kind: fsm.Cancel, Name: "election", Attempt: standby}) // moves the wait into a summary
	election.Waiting = 0
	election.FailedWaits = 1
	n.expectRanking(40, 100, checkout, election)
}

func TestRankCountsWaitThatWasGrantedAfterPeriod(t *testing.T) {
	n := newNode(t)
	first := n.acquire("stuck", nil)
	n.enqueue("stuck", 1)
	n.pass(10 * time.Second)
	n.release("stuck", first)
	n.cycles("later", 1)
	want := sema.Usage{Name: "stuck", Locks: 1, Held: 3 * time.Second, Waited: 3 * time.Second, Waiting: 1}
	n.expectRanking(2, 5, want)
	n.expectRanking(12, 15, sema.Usage{Name: "later", Locks: 1, Held: 3 * time.Second}, sema.Usage{Name: "stuck", Locks: 1, Held: 3 * time.Second})

	n.release("stuck", n.query(sema.HistoryQuery{Prefix: "stuck"}).Records[0].Token)
	n.expectRanking(2, 5, want)
	n.Close(true)
	n.start()
	n.expectRanking(2, 5, want)
}

func TestSummaryCountsInProportionToOverlap(t *testing.T) {
	s := &summary{Usage: sema.Usage{Locks: 10, Waited: 1000, Held: 80}, bounds: bounds{firstGrant: 1100, lastEnd: 1200}}
	for name, tc := range map[string]struct {
		period period
		want   sema.Usage
		counts bool
	}{
		"whole":            {period{since: 0, until: 2000}, s.Usage, true},
		"last half":        {period{since: 1150, until: 2000}, sema.Usage{Locks: 10, Waited: 250, Held: 40}, true},
		"before any grant": {period{since: 0, until: 1050}, sema.Usage{Waited: 250}, true},
		"before any wait":  {period{since: 0, until: 900}, sema.Usage{}, false},
	} {
		if got, counts := tc.period.usageOfSummary(s); got != tc.want || counts != tc.counts {
			t.Errorf("%s: got %+v, %t; want %+v, %t", name, got, counts, tc.want, tc.counts)
		}
	}
}
