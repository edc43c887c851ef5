// Package histogram counts values where a command takes microseconds. The counts get names and
// labels only when somebody reads them. It does not use a metrics library, since clients import
// this package and should not depend on one, and because counting here costs two additions.
package histogram

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/semanode/sema/internal/tally"
)

// Histogram counts values in buckets with fixed bounds. A nil Histogram counts nothing. It is safe
// for use by many goroutines.
type Histogram struct {
	bounds   []int64         // ascending; a value equal to a bound belongs below it
	counts   []atomic.Uint64 // one more than bounds, for values above all of them
	duration bool            // sum is in microseconds: see Snapshot
	sum      atomic.Int64
}

// New returns a histogram with these bounds, which must ascend.
func New(bounds ...int64) *Histogram {
	return &Histogram{bounds: bounds, counts: make([]atomic.Uint64, len(bounds)+1)}
}

// Durations returns a histogram of durations, in nanoseconds.
func Durations(bounds ...time.Duration) *Histogram {
	in := make([]int64, len(bounds))
	for i, b := range bounds {
		in[i] = int64(b)
	}
	h := New(in...)
	h.duration = true
	return h
}

// Observe counts a value. It does not allocate.
func (h *Histogram) Observe(v int64) {
	if h == nil {
		return
	}
	i := 0
	for i < len(h.bounds) && v > h.bounds[i] {
		i++
	}
	if h.duration {
		h.sum.Add((v + int64(time.Microsecond/2)) / int64(time.Microsecond))
	} else {
		h.sum.Add(v)
	}
	h.counts[i].Add(1)
}

// Snapshot is what a histogram has counted.
type Snapshot = tally.Snapshot

// Read returns the counts. A value that is observed meanwhile may be in the sum but not in the
// counts yet.
func (h *Histogram) Read() Snapshot {
	if h == nil {
		return Snapshot{}
	}
	s := Snapshot{Upto: make(map[int64]uint64, len(h.bounds))}
	for i, bound := range h.bounds {
		s.Count += h.counts[i].Load()
		s.Upto[bound] = s.Count
	}
	s.Count += h.counts[len(h.bounds)].Load()
	s.Sum = float64(h.sum.Load() & math.MaxInt64)
	if h.duration {
		s.Sum *= float64(time.Microsecond)
	}
	return s
}
