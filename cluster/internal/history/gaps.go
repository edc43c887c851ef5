package history

import (
	"cmp"
	"math"
	"slices"
)

// The reasons for gaps; see [sema.HistoryGap].
const (
	reasonRetention = "retention"
	reasonSnapshot  = "snapshot"
	reasonOverflow  = "overflow"
	reasonDisk      = "disk"
	reasonDamaged   = "damaged"
	reasonDisabled  = "disabled"
	reasonCrash     = "crash"
	reasonRestore   = "restore"
)

// ReasonSummarized is the reason of the gap that replaces the summaries which a caller may read only in part. It depends
// on the caller, and is never stored.
const ReasonSummarized = "summarized"

// A gap is a period in which locks may have ended without a record. From is 0 for the start of the cluster.
type gap struct {
	From   int64  `json:"from"`
	To     int64  `json:"to"`
	Reason string `json:"reason"`
	// BlockedUntil, if set, is when the last minimum hold time of those locks ends.
	BlockedUntil int64 `json:"blockedUntil,omitempty"`
}

// lostBlocks returns the gap for the blocks with these bounds, whose end may be that of a minimum hold time.
func lostBlocks(from, to int64, reason string) gap { return gap{from, to, reason, to} }

// maxGaps limits a list of gaps. It exceeds the number of reasons, so two gaps can always be merged.
const maxGaps = 128

// withGap returns a new list, ordered by From, that also covers g. It merges gaps with the same reason if they
// overlap, and the closest two if the list is too long.
func withGap(gaps []gap, g gap) []gap {
	g.From, g.To = min(g.From, g.To), max(g.From, g.To) // the wall clock may have been set back
	gaps = append(slices.Clone(gaps), g)
	slices.SortStableFunc(gaps, func(a, b gap) int { return cmp.Compare(a.From, b.From) })
	for {
		first := 0
		second := 0
		distance := int64(math.MaxInt64)
		previous := map[string]int{}
		for i, g := range gaps {
			if p, ok := previous[g.Reason]; ok && g.From-gaps[p].To < distance {
				first = p
				second = i
				distance = g.From - gaps[p].To
			}
			previous[g.Reason] = i
		}
		fewAndDisjoint := distance > 0 && len(gaps) <= maxGaps
		if second == 0 || fewAndDisjoint {
			return gaps
		}
		gaps[first].To = max(gaps[first].To, gaps[second].To)
		gaps[first].BlockedUntil = max(gaps[first].BlockedUntil, gaps[second].BlockedUntil)
		gaps = slices.Delete(gaps, second, second+1)
	}
}
