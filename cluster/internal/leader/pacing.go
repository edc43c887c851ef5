package leader

import (
	"time"

	"github.com/semanode/sema/cluster/internal/consensus"
)

// A pace spaces entries according to the speed of the followers. The zero value, for fast followers, delays nothing.
//
// A follower syncs one request before it reads the next. An entry that arrives during a sync only waits there,
// and pushes later commands into yet another sync. It is better kept at the leader, where those commands can still join
// it. On a long link the opposite problem arises: a burst uses up the window, and the next command waits for most of a
// round trip. Entries of any size are then spread over the round trip.
type pace struct {
	write  time.Duration // the minimum interval between entries
	spread time.Duration // the interval at which the window lasts until the first response; at least write
	window int           // how many entries may be in flight regardless of their size
}

func newPace(t consensus.Timing) pace {
	spread := max(t.Write, t.Total()/maxEntriesInFlight)
	if spread <= 0 {
		return pace{}
	}
	return pace{write: t.Write, spread: spread, window: min(int(t.Total()/spread), maxEntriesInFlight)}
}

// interval returns the time that must separate the next entry from the previous one. It returns false if an entry
// must complete first.
func (f *inFlight) interval() (time.Duration, bool) {
	hasSpareEntries := !f.isFull() && f.count < maxEntriesInFlight/2
	if hasSpareEntries {
		return f.pace.write, true
	}
	return f.pace.spread, !f.isFull() || f.count < f.pace.window
}

// awaitTurn waits until the next entry may be proposed. It returns as soon as no entry is in flight, so a wrong
// estimate delays a command by at most one commit.
func (l *Leader) awaitTurn(f *inFlight) {
	for f.count > 0 {
		f.pace = newPace(l.raft.QuorumTiming())
		var due <-chan time.Time
		if interval, ok := f.interval(); ok {
			wait := interval - (l.env.Clock.Monotonic() - f.lastProposed)
			if wait <= 0 {
				return
			}
			due = time.After(wait)
		}
		select {
		case <-due:
			return
		case done := <-f.completed:
			f.done(done, int(l.queue.len()))
		case p := <-l.nextBulk(f):
			l.proposeBulk(f, p)
		}
	}
}
