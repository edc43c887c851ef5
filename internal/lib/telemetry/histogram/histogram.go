// Package histogram implements histograms for hot paths, where an observation costs two or three atomic
// additions. Names and labels are attached only when the counts are read. It avoids a metrics library,
// because clients import this package and should not depend on one.
package histogram

import (
	"sync/atomic"
	"time"
)

// Histogram counts values in buckets with fixed bounds. A nil Histogram discards all values. It is safe
// for concurrent use.
type Histogram struct {
	bounds   []int64         // inclusive upper bounds, ascending
	counts   []atomic.Uint64 // one per bound, plus one for larger values
	duration bool            // sum is in microseconds: see Snapshot

	// The sum is high*highUnit + low. A million held locks would overflow a single integer in 106 days.
	high, low atomic.Int64
}

const highUnit = 1 << 16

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
		v = (v + int64(time.Microsecond/2)) / int64(time.Microsecond)
	}
	if high := v / highUnit; high != 0 {
		h.high.Add(high)
	}
	h.low.Add(v % highUnit)
	h.counts[i].Add(1)
}

// Snapshot holds the counts of a histogram at one point in time.
type Snapshot struct {
	Count uint64
	// Sum is the sum of the values. Durations are accumulated in microseconds, and reported in nanoseconds.
	Sum float64
	// Upto maps each bucket's upper bound to the number of values that are less than or equal to it.
	Upto map[int64]uint64
}

// Read returns the counts. A concurrent observation may be included in the sum but not yet in the
// counts.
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
	s.Sum = float64(h.high.Load())*highUnit + float64(h.low.Load())
	if h.duration {
		s.Sum *= float64(time.Microsecond)
	}
	return s
}
