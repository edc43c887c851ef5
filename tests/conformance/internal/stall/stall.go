// Package stall records when a busy machine delayed the probes of a scenario, so that a stall excuses only the failures
// that it can have caused.
package stall

import (
	"time"

	"github.com/semanode/sema/tests/conformance/protocol"
)

const (
	// Interval is the pause between two probes.
	Interval = 250 * time.Millisecond
	// tolerated is the longest delay that excuses no failure. The tightest scenario has about a second to spare, and the Go
	// client extends its connection timeout to four times the delay of its process.
	tolerated = 250 * time.Millisecond
)

// A Period is the time between two readings of the clock.
type Period struct{ From, To protocol.Micros }

// Before returns the period of the given length that ends at a time.
func Before(at protocol.Micros, length time.Duration) Period {
	return Period{From: at - protocol.ToMicros(length), To: at}
}

// Until returns the period with another end.
func (p Period) Until(at protocol.Micros) Period { return Period{From: p.From, To: at} }

func (p Period) overlaps(o Period) bool { return p.From <= o.To && o.From <= p.To }

// delay returns by how much the time between two probes exceeded the interval.
func (p Period) delay() time.Duration { return (p.To - p.From).Duration() - Interval }

// A Log holds the times at which probes ended. It is not safe for concurrent use.
type Log struct{ ends []protocol.Micros }

// NewLog returns a log whose first probe is due one interval after now.
func NewLog(now protocol.Micros) *Log { return &Log{ends: []protocol.Micros{now}} }

// Probed records that a probe has ended.
func (l *Log) Probed(now protocol.Micros) { l.ends = append(l.ends, now) }

// Longest returns the length of the longest stall that overlaps a period, or 0 if there is none. A probe that is
// overdue at now counts as a stall.
func (l *Log) Longest(in Period, now protocol.Micros) (longest time.Duration) {
	for i, from := range l.ends {
		gap := Period{From: from, To: now}
		if i+1 < len(l.ends) {
			gap.To = l.ends[i+1]
		}
		if gap.delay() > tolerated && gap.overlaps(in) {
			longest = max(longest, gap.delay())
		}
	}
	return longest
}
