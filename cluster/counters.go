package cluster

import (
	"sync/atomic"
	"time"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/telemetry/histogram"
	"github.com/semanode/sema/transport"
)

// Stats counts the work of a node's log entries, over all of its terms as leader. The counts of an
// entry are summed locally first, to limit contention. The zero value is for a node without metrics: it
// counts only rare events and times nothing.
type counters struct {
	enabled                   bool
	clients, peers, inProcess *transport.Calls // by type of caller; nil unless enabled

	entryCommands, entryTook             *histogram.Histogram // of the entries that this node proposed
	logWrites, termWrites                *histogram.Histogram
	waited, held                         *histogram.Histogram // of the locks that these entries granted and ended
	grantedImmediately, grantedFromQueue atomic.Uint64
	ended                                [endCauses]atomic.Uint64
	overloaded                           atomic.Uint64 // commands rejected because the queue was full

	leaderChanges             atomic.Uint64
	snapshots                 snapshotCounters
	diskBytes                 atomic.Int64 // size of the log, term and vote; -1 if unknown
	expired, expiredCountedAt atomic.Int64 // the number of expired locks, and the raw clock when they were counted (0 if never)
}

// The reasons for which a lock ends.
const (
	endReleased = iota // by its holder
	endExpired         // expired, and reclaimed for a waiter or a new acquire
	endSwept           // expired for the whole retention period
	endForced          // by an administrator
	endUndone          // its client left before it received the grant
	endCauses
)

var endCauseNames = [endCauses]string{"released", "expired", "swept", "forced", "undone"}

func newCounters() *counters {
	disk := []time.Duration{100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond, time.Millisecond, 2500 * time.Microsecond,
		5 * time.Millisecond, 10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond, 100 * time.Millisecond, 250 * time.Millisecond,
		time.Second, 5 * time.Second}
	work := []time.Duration{time.Millisecond, 10 * time.Millisecond, 100 * time.Millisecond, time.Second, 5 * time.Second, 15 * time.Second,
		time.Minute, 5 * time.Minute, 15 * time.Minute, time.Hour, 6 * time.Hour, 24 * time.Hour}
	m := &counters{
		enabled: true,
		clients: transport.NewCalls(), peers: transport.NewCalls(), inProcess: transport.NewCalls(),
		entryCommands: histogram.New(1, 2, 4, 8, 16, 32, 64, 128, 256, 512),
		entryTook:     histogram.Durations(disk...),
		logWrites:     histogram.Durations(disk...),
		termWrites:    histogram.Durations(disk...),
		waited:        histogram.Durations(work...),
		held:          histogram.Durations(work...),
	}
	m.diskBytes.Store(-1)
	return m
}

// entryCounts are the counts of one log entry.
type entryCounts struct {
	grantedImmediately, grantedFromQueue uint64
	ended                                [endCauses]uint64
}

// countCommand adds one command to the counts of its entry.
func (m *counters) countCommand(t *entryCounts, c *fsm.Command, r *fsm.Result) {
	if r.Ended != 0 {
		t.ended[endCause(c, r)]++
		m.held.Observe(int64(r.Held))
	}
	if r.Granted != nil {
		t.grantedFromQueue++
		m.waited.Observe(int64(r.Granted.Waited))
	}
	if r.New {
		t.grantedImmediately++
	}
	for _, also := range r.More.All() {
		if also.Ended != 0 {
			m.held.Observe(int64(also.Held))
			if also.Finished {
				t.ended[endReleased]++
			} else {
				t.ended[endExpired]++
			}
		}
		if also.Granted != nil {
			t.grantedFromQueue++
			m.waited.Observe(int64(also.Granted.Waited))
		}
	}
}

// endCause returns the reason for which a command ended a lock.
func endCause(c *fsm.Command, r *fsm.Result) int {
	switch {
	case c.Kind == fsm.Release && c.Token != 0, c.Kind == fsm.Expire && r.Finished:
		return endReleased
	case c.Kind == fsm.ForceRelease:
		return endForced
	case c.Kind == fsm.Expire && r.Granted == nil && !c.Wait:
		return endSwept
	case c.Kind == fsm.Expire, c.Kind == fsm.Acquire:
		return endExpired
	}
	return endUndone
}

// countEntry counts the commands of an applied entry.
func (m *counters) entry(e *entry, results []fsm.Result) {
	var t entryCounts
	for _, p := range e.batch {
		for i := range p.commands {
			m.countCommand(&t, &p.commands[i], &results[i])
		}
		results = results[len(p.commands):]
	}
	m.entryCommands.Observe(int64(len(e.commands)))
	m.entryTook.Observe(int64(e.took))
	add(&m.grantedImmediately, t.grantedImmediately)
	add(&m.grantedFromQueue, t.grantedFromQueue)
	for i := range t.ended {
		add(&m.ended[i], t.ended[i])
	}
}

func add(to *atomic.Uint64, n uint64) {
	if n > 0 {
		to.Add(n)
	}
}
