package fsm_test

import (
	"math/rand/v2"
	"testing"

	"github.com/semanode/sema/fsm"
)

// A command allocates only what it stores and its result, regardless of the number of holds.
func TestApplyAllocates(t *testing.T) {
	const most = 3
	for _, standing := range []int{0, 10_000} {
		m, token := withHolds(t, standing)
		entries, _ := cycles(t, benchBatch*benchRound, 1, token)
		i := 0
		got := testing.AllocsPerRun(len(entries)-1, func() {
			apply(t, m, entries[i])
			i++
		})
		if per := got / benchBatch; per > most {
			t.Errorf("%d holds: %.2f allocations a command, want at most %d", standing, per, most)
		} else {
			t.Logf("%d holds: %.2f allocations a command", standing, per)
		}
	}
}

// A command that changes a queue allocates its strings and its result, and nothing for the other
// waiters.
func TestLineAllocates(t *testing.T) {
	const runs, most = 200, 4 * benchBatch
	dice := rand.New(rand.NewPCG(1, 2))
	for what, pair := range map[string]func(*benchLine) []fsm.Command{
		"hand-overs":    (*benchLine).handOver,
		"cancellations": func(l *benchLine) []fsm.Command { return l.rejoin(1 + dice.IntN(len(l.attempt)-1)) },
	} {
		for _, waiting := range benchLines {
			l := withLine(t, waiting)
			entries, i := pairs(t, runs+1, func() []fsm.Command { return pair(l) }), 0
			got := testing.AllocsPerRun(runs, func() {
				apply(t, l.m, entries[i])
				i++
			})
			if got > most {
				t.Errorf("%d waiting, an entry of %d %s: %v allocations, want at most %d", waiting, benchBatch, what, got, most)
			}
			if got := l.m.Look(l.name).Info.Waiting; got != waiting {
				t.Errorf("%d in line, before %d: the test shows nothing", got, waiting)
			}
		}
	}
}
