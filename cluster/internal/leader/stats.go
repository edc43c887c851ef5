package leader

import (
	"sync/atomic"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/lib/telemetry/histogram"
)

// Stats counts the work of a node's log entries, over all of its terms as leader. The counts of an
// entry are summed locally first, to limit contention. The zero value is for a node without metrics: it
// counts only rare events and times nothing.
type Stats struct {
	enabled bool

	EntryCommands, EntryTook             *histogram.Histogram // of the entries that this node proposed
	Waited, Held                         *histogram.Histogram // of the locks that these entries granted and ended
	GrantedImmediately, GrantedFromQueue atomic.Uint64
	Ended                                [endCauses]atomic.Uint64 // indexed like EndCauseNames
	Overloaded                           atomic.Uint64            // commands rejected because the queue was full
}

// The reasons for which a lock ends.
const (
	endReleased = iota // by its holder
	endExpired         // expired, and reclaimed for a waiter or a new acquire
	endSwept           // expired, and removed although no request needed the name
	endForced          // by an administrator
	endUndone          // its client left before it received the grant
	endRevoked         // released or expired after a revocation
	endMaximum         // released or expired after its maximum hold time
	endCauses
)

// EndCauseNames are the metric labels of the reasons for which a lock ends.
var EndCauseNames = [endCauses]string{"released", "expired", "swept", "forced", "undone", "revoked", "maximum"}

// NewWriteHistogram returns a histogram for the durations of disk writes and commits.
func NewWriteHistogram() *histogram.Histogram {
	const us, ms = time.Microsecond, time.Millisecond
	return histogram.Durations(100*us, 250*us, 500*us, ms, 2500*us, 5*ms, 10*ms, 25*ms, 50*ms, 100*ms, 250*ms, time.Second, 5*time.Second)
}

// NewStats returns the statistics for a node with metrics.
func NewStats() *Stats {
	work := []time.Duration{time.Millisecond, 10 * time.Millisecond, 100 * time.Millisecond, time.Second,
		5 * time.Second, 15 * time.Second, time.Minute, 5 * time.Minute, 15 * time.Minute, time.Hour, 6 * time.Hour, 24 * time.Hour}
	return &Stats{
		enabled:       true,
		EntryCommands: histogram.New(1, 2, 4, 8, 16, 32, 64, 128, 256, 512),
		EntryTook:     NewWriteHistogram(),
		Waited:        histogram.Durations(work...),
		Held:          histogram.Durations(work...),
	}
}

// entryCounts are the counts of one log entry.
type entryCounts struct {
	grantedImmediately, grantedFromQueue uint64
	ended                                [endCauses]uint64
}

func (s *Stats) countCommand(t *entryCounts, c *fsm.Command, r *fsm.Result) {
	if r.Ended != 0 {
		t.ended[endCause(c, r)]++
		s.Held.Observe(int64(r.Held))
	}
	if r.Granted != nil {
		t.grantedFromQueue++
		s.Waited.Observe(int64(r.Granted.Waited))
	}
	if r.New {
		t.grantedImmediately++
	}
	if r.Swap != nil && r.Swap.Applied && !r.Swap.Repeated {
		for i := range c.Swap.Steps {
			if c.Swap.Steps[i].Action == fsm.SwapGrant {
				t.grantedImmediately++
			}
		}
	}
	for _, also := range r.More.All() {
		if also.Ended != 0 {
			s.Held.Observe(int64(also.Held))
			switch {
			case also.Stopped != 0:
				t.ended[cutoffCause(also.Stopped)]++
			case also.Finished, also.Released:
				t.ended[endReleased]++
			default:
				t.ended[endExpired]++
			}
		}
		if also.Granted != nil {
			t.grantedFromQueue++
			s.Waited.Observe(int64(also.Granted.Waited))
		}
	}
}

// endCause returns the reason for which a command ended a lock.
func endCause(c *fsm.Command, r *fsm.Result) int {
	switch {
	case c.Kind == fsm.ForceRelease:
		return endForced
	case r.Stopped != 0:
		return cutoffCause(r.Stopped)
	case c.Kind == fsm.Release && c.Token != 0, c.Kind == fsm.Expire && r.Finished:
		return endReleased
	case c.Kind == fsm.Expire && r.Granted == nil && r.Info.Waiting == 0 && !c.Wait:
		return endSwept
	case c.Kind == fsm.Expire, c.Kind == fsm.Acquire:
		return endExpired
	}
	return endUndone
}

func cutoffCause(reason sema.CutoffReason) int {
	if reason == sema.Revoked {
		return endRevoked
	}
	return endMaximum
}

func (s *Stats) countEntry(e *entry, results []fsm.Result) {
	var t entryCounts
	for _, p := range e.batch {
		for i := range p.commands {
			s.countCommand(&t, &p.commands[i], &results[i])
		}
		results = results[len(p.commands):]
	}
	s.EntryCommands.Observe(int64(len(e.commands)))
	s.EntryTook.Observe(int64(e.took))
	add(&s.GrantedImmediately, t.grantedImmediately)
	add(&s.GrantedFromQueue, t.grantedFromQueue)
	for i := range t.ended {
		add(&s.Ended[i], t.ended[i])
	}
}

func add(to *atomic.Uint64, n uint64) {
	if n > 0 {
		to.Add(n)
	}
}
