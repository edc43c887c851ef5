package history

import (
	"slices"
	"time"
)

// A pause is a period in which cluster time stood still, because there was no leader. It prolongs the minimum hold
// times of locks that were already recorded.
type pause struct {
	From   int64 `json:"from"`
	Length int64 `json:"length"`
}

// pauses is ordered by From. Its elements are never overwritten, so queries can share it.
type pauses []pause

const (
	minPause  = 200 * time.Millisecond // more than the drift between the clocks
	maxPauses = 1024
)

// with returns the list with the pause between two positions, if there was one.
func (ps pauses) with(before, after position) pauses {
	length := after.Wall - before.Wall - int64(after.Clock-before.Clock)
	replayed := len(ps) > 0 && before.Wall <= ps[len(ps)-1].From
	if length < int64(minPause) || before.Clock == 0 || replayed {
		return ps
	}
	return append(slices.Clip(ps[max(0, len(ps)+1-maxPauses):]), pause{before.Wall, length})
}

// extend returns when a minimum hold time really ended that, at the release, was due to end at until.
func (ps pauses) extend(released, until int64) int64 {
	for _, p := range ps {
		if released <= p.From && p.From < until {
			until += p.Length
		}
	}
	return until
}
