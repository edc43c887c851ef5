package fsm_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/fsm"
)

// BenchmarkCycleWithLimits compares the cost of uncontended cycles in a machine with 1,000 limits and in one without any.
// The machines take turns, and the result is the median of the turns, so that other load cancels out. The state machine
// is the only part of a cycle that reads limits, so the share of a whole cycle is much smaller.
//
//	go test -run '^$' -bench CycleWithLimits -benchtime 2000x ./fsm
func BenchmarkCycleWithLimits(b *testing.B) {
	const entriesPerTurn = 10
	for _, names := range []int{benchBatch, benchBatch * benchRound} {
		b.Run(fmt.Sprintf("names=%d", names), func(b *testing.B) {
			machines := [2]*fsm.Machine{fsm.New(), withMaxLimits(b)}
			var entries []*raft.Log
			var token uint64
			var ratios []float64
			for turn := range b.N {
				if len(entries) == 0 {
					entries, token = cycles(b, benchRound, names, uint64(turn+1), token)
				}
				var took [2]time.Duration
				for _, i := range []int{turn % 2, 1 - turn%2} {
					took[i] = timeEntries(b, machines[i], entries[:entriesPerTurn])
				}
				entries = entries[entriesPerTurn:]
				ratios = append(ratios, float64(took[1])/float64(took[0]))
			}
			slices.Sort(ratios)
			b.ReportMetric(100*(ratios[len(ratios)/2]-1), "%-more")
		})
	}
}

func timeEntries(b *testing.B, m *fsm.Machine, entries []*raft.Log) time.Duration {
	began := time.Now()
	for _, entry := range entries {
		if err := m.Follow(entry); err != nil {
			b.Fatal(err)
		}
	}
	return time.Since(began)
}
