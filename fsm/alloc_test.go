package fsm_test

import (
	"math/rand/v2"
	"testing"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
)

// A command allocates only what it stores and its result, regardless of the number of holds.
func TestApplyAllocations(t *testing.T) {
	expensive(t)
	const limit = 3
	for _, existing := range []int{0, 10_000} {
		m, token := withHolds(t, existing)
		entries, _ := cycles(t, testutil.Scale(100, 400), benchBatch*benchRound, 1, token)
		i := 0
		got := testing.AllocsPerRun(len(entries)-1, func() {
			apply(t, m, entries[i])
			i++
		})
		if per := got / benchBatch; per > limit {
			t.Errorf("%d holds: %.2f allocations per command, want at most %d", existing, per, limit)
		} else {
			t.Logf("%d holds: %.2f allocations per command", existing, per)
		}
	}
}

// A command that changes a queue allocates its strings and its result, and nothing for the other
// waiters.
func TestQueueAllocations(t *testing.T) {
	expensive(t)
	const limit = 4 * benchBatch
	runs := testutil.Scale(20, 100)
	random := rand.New(rand.NewPCG(1, 2))
	for what, pair := range map[string]func(*benchQueue) []fsm.Command{
		"handoffs":      (*benchQueue).handoff,
		"cancellations": func(l *benchQueue) []fsm.Command { return l.rejoin(1 + random.IntN(len(l.attempt)-1)) },
	} {
		for _, waiting := range benchQueueLengths {
			l := withQueue(t, waiting)
			entries := pairs(t, runs+1, func() []fsm.Command { return pair(l) })
			i := 0
			got := testing.AllocsPerRun(runs, func() {
				apply(t, l.m, entries[i])
				i++
			})
			if got > limit {
				t.Errorf("%d waiting, an entry of %d %s: %v allocations, want at most %d", waiting, benchBatch, what, got, limit)
			}
			if got := l.m.Look(l.name).Info.Waiting; got != waiting {
				t.Errorf("the queue length changed to %d from %d, which invalidates the test", got, waiting)
			}
		}
	}
}
