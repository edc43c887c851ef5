package leader

import (
	"time"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/lib/failpoint"
	"github.com/semanode/sema/internal/lib/wakeup"
)

// A new leader continues cluster time from the last log entry, so the time since that entry is lost in a leader change.
// To bound the loss, an idle leader writes clock entries, which have a timestamp and no commands. They expire no lock:
// the state machine only advances its clock and drops old client records.

const (
	// lockClockInterval is the longest time between two entries while any lock has a TTL. It is the most cluster
	// time that a leader crash can add to a lock.
	lockClockInterval = time.Second
	// clientClockInterval applies while only client records remain, which are kept for hours.
	clientClockInterval = time.Minute
)

// requestClockEntry asks the proposer for a clock entry if one is due. It returns the time until it must be called
// again, which is at most ClockTick.
func (l *Leader) requestClockEntry() time.Duration {
	interval := lockClockInterval
	switch counts := l.env.Machine.Counts(); {
	case l.env.Machine.Bytes() == 0, failpoint.On(failpoint.NoClockEntries):
		return ClockTick // nothing in an empty state depends on time
	case counts.Holds > counts.WithoutTTL:
	case l.env.Machine.Facts().Clients == 0:
		return ClockTick // nor do locks without a TTL
	default:
		interval = clientClockInterval
	}
	due := fsm.Time(l.lastStamp.Load()).Add(interval)
	if wait := time.Duration(due - l.clock.now()); wait > 0 {
		return min(ClockTick, max(time.Millisecond, wait))
	}
	wakeup.Signal(l.clockEntryDue)
	return ClockTick
}

// stamp returns the timestamp for an entry that is proposed now.
func (l *Leader) stamp() fsm.Stamp {
	now, wall := l.clock.nowAndWall()
	s := fsm.Stamp{Term: l.term, Clock: now, Wall: wall.UnixNano()}
	l.lastStamp.Store(int64(s.Clock))
	return s
}

// FinalClockEntry returns an encoded clock entry to write before a leadership transfer, so that the
// transfer loses no cluster time. It returns nil right after a pause, because the next leader would
// expire locks without waiting for their pending renewals.
func (l *Leader) FinalClockEntry() []byte {
	if !l.clock.mayExpire() || failpoint.On(failpoint.NoTransferEntry) {
		return nil
	}
	data, err := fsm.AppendBatch(nil, fsm.Batch{Stamp: l.stamp()})
	if err != nil {
		l.env.Log.Warn("cannot record cluster time before the leadership transfer", "error", err)
		return nil
	}
	return data
}
