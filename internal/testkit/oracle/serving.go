package oracle

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// A history does not show whether a cluster was available, because a call without a response violates
// no guarantee. The check in this file needs a client that makes requests continuously, and the periods
// in which the nodes were healthy.

// Period is a time interval in a history.
type Period struct {
	From, To time.Duration
	What     string
}

// Serving holds the data from which [Serves] checks a cluster's availability.
type Serving struct {
	// Healthy lists the periods in which a majority of nodes was continuously healthy. Each period's
	// What names that majority. Periods may overlap.
	Healthy []Period
	// Granted lists the times, in ascending order, at which the cluster granted a lock to a client that
	// makes requests continuously.
	Granted []time.Duration
	// Faults lists the faults during the run. They are used only in the text of violations.
	Faults []Period
}

// Serves checks that, while a majority is healthy, the cluster grants a lock at least once in every
// period of length limit. Elections are not exempt.
func Serves(s Serving, limit time.Duration) (violations []Violation) {
	var reported []Period
	for _, gap := range s.gaps() { // the longest first; others that overlap it are the same outage
		if gap.To-gap.From <= limit {
			break
		}
		if !slices.ContainsFunc(reported, gap.overlaps) {
			reported = append(reported, gap)
		}
	}
	slices.SortFunc(reported, func(a, b Period) int { return cmp.Compare(a.From, b.From) })
	for _, gap := range reported {
		lines := []string{fmt.Sprintf("nothing was granted for %s, from %s to %s, while %s were healthy and connected; the limit is %v",
			clock(gap.To-gap.From), clock(gap.From), clock(gap.To), gap.What, limit)}
		lines = append(lines, gap.describeOverlapping(s.Faults)...)
		violations = append(violations, Violation{Verdict: "serves", Text: strings.Join(lines, "\n")})
	}
	return violations
}

// Longest returns the longest time for which a majority was healthy and nothing was granted.
func (s Serving) Longest() time.Duration {
	if gaps := s.gaps(); len(gaps) > 0 {
		return gaps[0].To - gaps[0].From
	}
	return 0
}

// gaps returns the parts of the healthy periods between grants, the longest first.
func (s Serving) gaps() (gaps []Period) {
	for _, p := range s.Healthy {
		from := p.From
		first, _ := slices.BinarySearch(s.Granted, p.From)
		for _, at := range s.Granted[first:] {
			if at >= p.To {
				break
			}
			gaps = append(gaps, Period{from, at, p.What})
			from = at
		}
		gaps = append(gaps, Period{from, p.To, p.What})
	}
	slices.SortStableFunc(gaps, func(a, b Period) int { return cmp.Compare(b.To-b.From, a.To-a.From) })
	return gaps
}

func (p Period) overlaps(other Period) bool { return p.From < other.To && other.From < p.To }

func (p Period) describeOverlapping(faults []Period) (lines []string) {
	for _, f := range faults {
		if p.overlaps(f) {
			lines = append(lines, fmt.Sprintf("%s to %s: %s", clock(f.From), clock(f.To), f.What))
		}
	}
	return lines
}
