// Package stat summarises a few measurements of the same thing.
package stat

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Summary is the median and the extremes of some numbers.
type Summary struct {
	N                int
	Median, Min, Max float64
}

// Of summarises numbers. Without any, all fields are zero.
func Of(numbers []float64) Summary {
	if len(numbers) == 0 {
		return Summary{}
	}
	sorted := slices.Clone(numbers)
	slices.Sort(sorted)
	return Summary{N: len(sorted), Median: median(sorted), Min: sorted[0], Max: sorted[len(sorted)-1]}
}

func median(sorted []float64) float64 {
	half := len(sorted) / 2
	if len(sorted)%2 == 1 {
		return sorted[half]
	}
	return (sorted[half-1] + sorted[half]) / 2
}

// Percentile returns the p-th percentile by the nearest-rank method, or zero if there are no numbers.
// p must be between 1 and 100.
func Percentile(numbers []float64, p int) float64 {
	if len(numbers) == 0 {
		return 0
	}
	rank := (len(numbers)*p + 99) / 100
	return slices.Sorted(slices.Values(numbers))[rank-1]
}

// Ratios divides numbers pairwise. Both numbers of a pair come from the same round, so background load
// affects them equally. Pairs with a zero denominator are omitted.
func Ratios(above, below []float64) []float64 {
	var ratios []float64
	for i := range min(len(above), len(below)) {
		if below[i] != 0 {
			ratios = append(ratios, above[i]/below[i])
		}
	}
	return ratios
}

// Figure formats a number with three significant digits, or from 1,000 up as an integer with commas:
// 0.123, 1.23, 12.3, 123, 1,234.
func Figure(f float64) string {
	if math.Abs(f) >= 999.5 {
		return commas(strconv.FormatFloat(math.Round(f), 'f', 0, 64))
	}
	rounded := strconv.FormatFloat(f, 'e', 2, 64) // d.dde±dd
	exponent, err := strconv.Atoi(rounded[strings.IndexByte(rounded, 'e')+1:])
	if err != nil || f == 0 { // NaN, infinity or zero
		return strconv.FormatFloat(f, 'f', -1, 64)
	}
	return strconv.FormatFloat(f, 'f', min(2-exponent, 6), 64)
}

func commas(digits string) string {
	sign := ""
	if rest, negative := strings.CutPrefix(digits, "-"); negative {
		sign = "-"
		digits = rest
	}
	var groups []string
	for len(digits) > 3 {
		groups = append(groups, digits[len(digits)-3:])
		digits = digits[:len(digits)-3]
	}
	groups = append(groups, digits)
	slices.Reverse(groups)
	return sign + strings.Join(groups, ",")
}

// Text formats a summary as "median (min to max)", or as one number if all are equal.
func (s Summary) Text(unit string) string {
	switch {
	case s.N == 0:
		return "–"
	case s.Min == s.Max:
		return Figure(s.Median) + unit
	}
	return fmt.Sprintf("%s%s (%s to %s)", Figure(s.Median), unit, Figure(s.Min), Figure(s.Max))
}
