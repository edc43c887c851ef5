package plot

import (
	"math"
	"slices"
	"strconv"

	"github.com/semanode/sema/bench/internal/stat"
)

// scale maps values to positions in the drawing, logarithmically.
type scale struct {
	low, high float64 // logarithms of the lowest and highest value
	from, to  float64 // positions of the lowest and highest value
}

// newScale returns a scale for the values. If pad is set, the scale has a small margin at both ends.
func newScale(values []float64, from, to float64, pad bool) scale {
	if len(values) == 0 {
		values = []float64{1, 10}
	}
	s := scale{low: math.Log10(slices.Min(values)), high: math.Log10(slices.Max(values)), from: from, to: to}
	if pad {
		margin := max(0.06*(s.high-s.low), 0.04)
		s.low, s.high = s.low-margin, s.high+margin
	}
	if s.high-s.low < 1e-9 { // center a single value
		s.low, s.high = s.low-0.5, s.high+0.5
	}
	return s
}

func (s scale) at(value float64) float64 {
	return s.from + (math.Log10(value)-s.low)/(s.high-s.low)*(s.to-s.from)
}

// tick is a grid line.
type tick struct {
	value float64
	major bool
	label string
}

// ticks returns ticks at 1, 2 and 5 times every power of ten. On a long scale only the powers have
// labels.
func (s scale) ticks() (ticks []tick) {
	long := s.high-s.low > 3
	for power := math.Floor(s.low); power <= s.high; power++ {
		for _, digit := range []float64{1, 2, 5} {
			value := digit * math.Pow(10, power)
			if exponent := math.Log10(value); exponent < s.low || exponent > s.high {
				continue
			}
			t := tick{value: value, major: digit == 1}
			if digit == 1 || !long {
				t.label = label(value)
			}
			ticks = append(ticks, t)
		}
	}
	return ticks
}

func label(value float64) string {
	if value >= 1000 {
		return stat.Figure(value)
	}
	return strconv.FormatFloat(value, 'g', 6, 64)
}
