package leader

import (
	"slices"
	"sync/atomic"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/deadlock"
)

const (
	// maxDeadlockBytes limits the deadlocks in one response.
	maxDeadlockBytes = 256 << 10
	// maxDeadlockLogs is the number of new deadlocks that one pass logs individually.
	maxDeadlockLogs = 20
)

// deadlocks holds the suspected deadlocks of a term.
type deadlocks struct {
	tracker deadlock.Tracker // used only by findDeadlocks
	current atomic.Pointer[[]*deadlock.Report]
}

func (d *deadlocks) load() []*deadlock.Report {
	if current := d.current.Load(); current != nil {
		return *current
	}
	return nil
}

// findDeadlocks makes one pass of deadlock detection. It does not read the state unless a waiter is nested.
func (l *Leader) findDeadlocks() {
	var cycles []deadlock.Cycle
	if nested := l.waiters.Nested(); nested != nil {
		view := l.env.Machine.WaitView(nested, l.clock.now())
		l.waiters.MarkLeaving(view.Waiters)
		cycles = deadlock.Find(view)
	}
	all, added := l.deadlocks.tracker.Update(cycles, l.env.Clock.Wall())
	l.deadlocks.current.Store(&all)
	l.waiters.SetDeadlocks(all)
	for i, r := range added {
		if i == maxDeadlockLogs {
			l.env.Log.Warn("more suspected deadlocks not logged", "count", len(added)-i)
			break
		}
		l.env.Log.Warn("suspected deadlock", "waiters", len(r.Members), "report", r.String())
	}
}

// Deadlocks returns the suspected deadlocks that involve a matching name, as many as fit in a response. It omits
// those that have lost a waiter since the last pass.
func (l *Leader) Deadlocks(matches func(name string) bool) (found []sema.Deadlock) {
	involved := func(w sema.DeadlockWaiter) bool {
		return matches(w.WaitingFor) || slices.ContainsFunc(w.Holds, matches)
	}
	gone := func(m deadlock.Member) bool { return l.env.Machine.QueueOf(m.Attempt) == "" }
	bytes := 0
	for _, r := range l.deadlocks.load() {
		if !slices.ContainsFunc(r.Waiters, involved) || slices.ContainsFunc(r.Members, gone) {
			continue
		}
		if bytes += deadlock.Size(r.Waiters...); bytes > maxDeadlockBytes {
			break
		}
		found = append(found, *deadlock.Clone(&r.Deadlock))
	}
	return found
}
