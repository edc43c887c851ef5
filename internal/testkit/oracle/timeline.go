package oracle

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"time"
)

// timeline assigns positions to the starts and ends of a semaphore's ops, in order. If events have the
// same time and no sequence numbers, starts come first, so an op that starts when another ends counts
// as concurrent with it.
type timeline struct {
	times []time.Duration // of positions 1, 3, 5, ...
	ops   []span
}

// span is an op with the positions of its start and end, which are odd. to is never if the op may take
// effect after it returned.
type span struct {
	*Op
	from, to int
}

// never is the position after all others.
const never = math.MaxInt

func newTimeline(ops []*Op) *timeline {
	type moment struct {
		at  time.Duration
		seq uint64
		end bool
		op  int
	}
	all := make([]moment, 0, 2*len(ops))
	numbered := true
	for i, op := range ops {
		numbered = numbered && op.StartSeq != 0
		all = append(all, moment{op.Start, op.StartSeq, false, i})
		if op.final() {
			numbered = numbered && op.EndSeq != 0
			all = append(all, moment{op.End, op.EndSeq, true, i})
		}
	}
	slices.SortStableFunc(all, func(a, b moment) int {
		switch {
		case numbered:
			return cmp.Compare(a.seq, b.seq)
		case a.at == b.at && a.end != b.end:
			if b.end {
				return -1
			}
			return 1
		}
		return cmp.Compare(a.at, b.at)
	})
	m := &timeline{times: make([]time.Duration, len(all)), ops: make([]span, len(ops))}
	for i, op := range ops {
		m.ops[i] = span{op, 0, never}
	}
	for i, moment := range all {
		m.times[i] = moment.at
		if moment.end {
			m.ops[moment.op].to = 2*i + 1
		} else {
			m.ops[moment.op].from = 2*i + 1
		}
	}
	return m
}

// from returns the even position before all events at the given time or later.
func (m *timeline) from(at time.Duration) int {
	return 2 * sort.Search(len(m.times), func(i int) bool { return m.times[i] >= at })
}
