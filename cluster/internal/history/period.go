package history

import (
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// A period is the span of time that a ranking covers, in Unix nanoseconds.
type period struct {
	since, until int64
	// instant is set if no time has passed in the period. Whatever was in progress then counts in full, because all
	// totals would otherwise be zero.
	instant bool
}

func newPeriod(since, until, now int64) period {
	return period{since: since, until: until, instant: since >= min(until, now)}
}

// share returns the part of a total that falls in the period, if the total accrued evenly between from and to.
func (p period) share(total time.Duration, from, to int64) time.Duration {
	inside := p.since <= from && to <= p.until
	if inside || p.instant {
		return total
	}
	overlap := time.Duration(max(from, p.since, min(to, p.until)) - max(from, p.since))
	span := time.Duration(to - from)
	if overlap == 0 || total == span {
		return overlap
	}
	return time.Duration(float64(total) * (float64(overlap) / float64(span)))
}

// usageOfLock returns what a lock or a wait that did not end before the period adds to a ranking. counts is false if
// it was requested after the period.
func (p period) usageOfLock(l *fsm.Lock) (u sema.Usage, counts bool) {
	u = usageOf(l)
	if isWait(l) {
		u.Waited = p.share(u.Waited, l.Granted, l.Ended)
		return u, l.Granted <= p.until
	}
	requested := l.Granted - int64(l.Waited)
	u.Waited = p.share(u.Waited, requested, l.Granted)
	u.Held = p.share(u.Held, l.Granted, l.Ended)
	if l.Granted > p.until {
		return sema.Usage{Waiting: 1, Waited: u.Waited}, requested <= p.until
	}
	return u, true
}

// usageOfSummary is like usageOfLock for a summary. A summary lacks the times of its locks, so the durations are
// estimates unless it lies within the period.
func (p period) usageOfSummary(s *summary) (u sema.Usage, counts bool) {
	u = s.Usage
	requested := s.firstGrant // for failed waits, that is the start of the first
	if s.Locks > 0 {
		averageWait := int64(s.Waited) / int64(s.Locks)
		requested -= averageWait
	}
	u.Waited = p.share(u.Waited, requested, s.lastEnd)
	u.Held = p.share(u.Held, s.firstGrant, s.lastEnd)
	if s.firstGrant > p.until {
		return sema.Usage{Prefix: u.Prefix, Waited: u.Waited}, requested <= p.until
	}
	return u, true
}
