package cluster

import (
	"sync/atomic"
	"time"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/telemetry/histogram"
	"github.com/semanode/sema/transport"
)

// counters has everything that a node counts for its [metrics]. Many goroutines share them, so the commands of an
// entry are added up first. Without a registry the counters are the zero value: only rare events are counted, and
// nothing is timed.
type counters struct {
	enabled                   bool
	clients, peers, inProcess *transport.Calls // by the kind of caller; nil unless enabled

	entryCommands, entryTook     *histogram.Histogram // of entries that this node proposed
	logWrites, termWrites        *histogram.Histogram
	waited, held                 *histogram.Histogram // of holds that this node's entries granted and ended
	grantedAtOnce, grantedInLine atomic.Uint64
	ended                        [endings]atomic.Uint64
	overloaded                   atomic.Uint64 // commands refused by a full queue

	leaderChanges           atomic.Uint64
	snapshots               snapshotCounters
	diskBytes               atomic.Int64 // of log, term and vote; -1: not known
	overdue, overdueCounted atomic.Int64 // how many holds are overdue, and when they were counted, by the host's raw clock; 0: not yet
}

// The ways in which a hold ends.
const (
	endReleased = iota // by its owner
	endExpired         // overdue, and somebody waited for it or wanted to acquire
	endSwept           // overdue for the whole retention time
	endForced          // by an administrator
	endUndone          // its owner had gone before it could be told
	endings
)

var endingNames = [endings]string{"released", "expired", "swept", "forced", "undone"}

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
	grantedAtOnce, grantedInLine uint64
	ended                        [endings]uint64
}

// note adds one command to the counts of its entry.
func (m *counters) note(t *entryCounts, c *fsm.Command, r *fsm.Result) {
	if r.Ended != 0 {
		t.ended[endingOf(c, r)]++
		m.held.Observe(int64(r.Held))
	}
	if r.Granted != nil {
		t.grantedInLine++
		m.waited.Observe(int64(r.Granted.Waited))
	}
	if r.New {
		t.grantedAtOnce++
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
			t.grantedInLine++
			m.waited.Observe(int64(also.Granted.Waited))
		}
	}
}

// endingOf returns in which way a command has ended a hold.
func endingOf(c *fsm.Command, r *fsm.Result) int {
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

// entry counts the commands of an entry that was applied.
func (m *counters) entry(e *entry, results []fsm.Result) {
	var t entryCounts
	for _, p := range e.batch {
		for i := range p.commands {
			m.note(&t, &p.commands[i], &results[i])
		}
		results = results[len(p.commands):]
	}
	m.entryCommands.Observe(int64(len(e.commands)))
	m.entryTook.Observe(int64(e.took))
	add(&m.grantedAtOnce, t.grantedAtOnce)
	add(&m.grantedInLine, t.grantedInLine)
	for i := range t.ended {
		add(&m.ended[i], t.ended[i])
	}
}

func add(to *atomic.Uint64, n uint64) {
	if n > 0 {
		to.Add(n)
	}
}
