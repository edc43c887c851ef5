package leader

import (
	"slices"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster/internal/consensus"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/lib/wakeup"
)

func TestFastFollowersAreNotPaced(t *testing.T) {
	for count := 1; count <= maxEntriesInFlight; count++ {
		for _, commands := range []int{count, smallCommands} {
			f := inFlight{count: count, commands: commands, pace: newPace(consensus.Timing{})}
			if interval, ok := f.interval(); interval != 0 || ok == f.isFull() {
				t.Errorf("%d commands in %d entries: got %v, %t, want 0, %t", commands, count, interval, ok, !f.isFull())
			}
		}
	}
}

func TestCallersOfALargeEntryAreWokenInTurns(t *testing.T) {
	l := testLeader(1)
	for callers, want := range map[int][]int{
		wakeup.PerTurn:       nil,
		2*wakeup.PerTurn + 1: {wakeup.PerTurn, 2 * wakeup.PerTurn},
	} {
		woken := 0
		var yieldedAt []int
		l.callers.Yield = func() { yieldedAt = append(yieldedAt, woken) }
		e := newEntry()
		for range callers {
			p := newProposal(fsm.Command{})
			p.onResult = func(fsm.Result, error) { woken++ }
			e.batch = append(e.batch, p)
		}
		l.resolveAll(e, nil, sema.ErrClosed)
		if woken != callers || !slices.Equal(yieldedAt, want) {
			t.Errorf("woke %d of %d callers and yielded after %v, want after %v", woken, callers, yieldedAt, want)
		}
	}
}
