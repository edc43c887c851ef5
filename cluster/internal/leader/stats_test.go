package leader

import (
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// countedEntry returns an entry with n alternating acquires and releases, and their results.
func countedEntry(n int) (*entry, []fsm.Result) {
	e := &entry{commands: make([]fsm.Command, n), took: time.Millisecond}
	var results []fsm.Result
	for i := range n {
		c := fsm.Command{Kind: fsm.Acquire}
		r := fsm.Result{Info: sema.Info{Status: sema.Acquired, Token: 7}, New: true}
		if i%2 == 1 {
			c = fsm.Command{Kind: fsm.Release, Token: 7}
			r = fsm.Result{Ended: 7, Held: time.Second}
		}
		e.batch = append(e.batch, newProposal(c))
		results = append(results, r)
	}
	return e, results
}

// This test is not parallel, because allocations are counted for the whole process.
func TestStatsAllocateNothing(t *testing.T) {
	m := NewStats()
	e, results := countedEntry(100)
	if n := testing.AllocsPerRun(20, func() { m.countEntry(e, results) }); n != 0 {
		t.Errorf("%v allocations for an entry of 100 commands", n)
	}
}

func TestEndCauseClassifiesCommands(t *testing.T) {
	t.Parallel()
	granted := &fsm.Grant{}
	for _, tc := range []struct {
		c    fsm.Command
		r    fsm.Result
		want string
	}{
		{fsm.Command{Kind: fsm.Release, Token: 7}, fsm.Result{}, "released"},
		{fsm.Command{Kind: fsm.Release}, fsm.Result{}, "undone"}, // identifies the lock only by its attempt
		{fsm.Command{Kind: fsm.Cancel}, fsm.Result{}, "undone"},
		{fsm.Command{Kind: fsm.ForceRelease}, fsm.Result{Granted: granted}, "forced"},
		{fsm.Command{Kind: fsm.Expire}, fsm.Result{Granted: granted}, "expired"},
		{fsm.Command{Kind: fsm.Expire}, fsm.Result{}, "swept"},
		{fsm.Command{Kind: fsm.Acquire, Token: 7}, fsm.Result{}, "expired"},
	} {
		if got := EndCauseNames[endCause(&tc.c, &tc.r)]; got != tc.want {
			t.Errorf("%v with %v: %s, want %s", tc.c.Kind, tc.r.Granted, got, tc.want)
		}
	}
}

func BenchmarkStats(b *testing.B) {
	m := NewStats()
	e, results := countedEntry(100)
	b.ReportAllocs()
	for b.Loop() {
		m.countEntry(e, results)
	}
}
