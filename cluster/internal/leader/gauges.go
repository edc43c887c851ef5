package leader

import (
	"time"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/server/host"
)

// Gauges is a leader's current state, for metrics.
type Gauges struct {
	Queued      int64 // commands in the longer lane of the proposal queue
	Expired     int64 // expired locks that are not reclaimed yet; -1 until they are first counted
	Deadlocks   int   // suspected deadlocks
	ClusterTime fsm.Time
	LeaseAge    time.Duration // since a quorum last confirmed this leader
	// ClockLag is how far the wall clock has advanced beyond the monotonic clock during this term. Slewing
	// affects both, so the difference changes only if the wall clock is set or the machine is suspended.
	ClockLag time.Duration
	// Occupancy has the counts for [Config.MetricsLocks]. It is nil until they are first counted, and must not be modified.
	Occupancy map[string]fsm.Occupancy
}

// Gauges returns the leader's current state in O(1).
func (l *Leader) Gauges() Gauges {
	occupancy, _ := l.occupancy.Load().(map[string]fsm.Occupancy)
	return Gauges{
		Occupancy:   occupancy,
		Queued:      l.queue.longestLane(),
		Expired:     l.expired.Load(),
		Deadlocks:   len(l.deadlocks.load()),
		ClusterTime: l.clock.now(),
		LeaseAge:    l.env.Clock.Monotonic() - time.Duration(l.lease.confirmed.Load()),
		ClockLag:    monotonicZero(l.env.Clock).Sub(l.startedAt),
	}
}

// TrackedDeadlines returns the number of locks in the deadline heaps.
func (l *Leader) TrackedDeadlines() int { return l.deadlines.len() + l.finalDeadlines.len() }

// monotonicZero returns the wall time at which the monotonic clock was zero.
func monotonicZero(c host.Clock) time.Time { return c.Wall().Add(-c.Monotonic()) }

// countExpired counts the expired locks periodically until the term ends. The deadline heap does not
// reflect renewals, so it reads all deadlines from the state, one page at a time. It uses at most 1% of
// the time.
func (l *Leader) countExpired() {
	clock := l.env.Clock
	pause := time.NewTimer(0)
	defer pause.Stop()
	for {
		select {
		case <-l.ctx.Done():
			return
		case <-pause.C:
		}
		began := clock.Monotonic()
		expired := int64(0)
		for next, more := "", true; more && l.ctx.Err() == nil; more = next != "" {
			now := l.clock.now()
			next = l.env.Machine.Deadlines(next, deadlinePage, func(d fsm.Deadline) {
				if d.At <= now && !d.Finished {
					expired++
				}
			})
		}
		l.expired.Store(expired)
		pause.Reset(max(time.Second, 100*(clock.Monotonic()-began)))
	}
}

// maxOccupancyPause bounds the age of [Gauges.Occupancy], on which an alert depends.
const maxOccupancyPause = 10 * time.Second

// countOccupancy counts the holders and waiters of [Config.MetricsLocks] periodically until the term ends, so that a
// scrape does not read the state. It uses at most 1% of the time, unless that would exceed maxOccupancyPause.
func (l *Leader) countOccupancy() {
	if len(l.env.MetricsLocks) == 0 {
		return
	}
	for {
		began := l.env.Clock.Monotonic()
		occupancy := map[string]fsm.Occupancy{}
		for _, name := range l.env.MetricsLocks {
			counts, err := l.env.Machine.Occupancy(l.ctx, name, l.clock.now())
			if err != nil {
				return
			}
			occupancy[name] = counts
		}
		l.occupancy.Store(occupancy)
		pause := max(time.Second, 100*(l.env.Clock.Monotonic()-began))
		if !wakeup.Sleep(l.ctx, min(pause, maxOccupancyPause)) {
			return
		}
	}
}
