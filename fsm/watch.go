package fsm

import (
	"strings"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/wakeup"
)

const (
	// MaxShown is the maximum number of holders, of waiters, and of reservations that a watcher receives per
	// semaphore.
	MaxShown = 100
	// A Watch buffers up to maxChangedBytes of changes. Each change counts as changeBytes plus the
	// length of its strings.
	maxChangedBytes = 8 << 20
	changeBytes     = 128
	// maxReadCost limits the number of holders and waiters that are read per acquisition of the
	// machine's lock.
	maxReadCost = 1024
)

// Watch collects the names of the semaphores that change in a machine. It records names rather than
// states, so many changes to one name cost the same as one. The consumer reads the current state
// after it takes the names. Renewals and commands that change nothing are not recorded.
type Watch struct {
	m       *Machine
	changed chan struct{} // has a value when there are changes to take

	// The machine's lock guards the fields below.
	round   uint32 // a semaphore with this watchRound is already in changes
	changes Changes
	bytes   int // size of changes
}

// Changes lists what has changed since the last [Watch.Take].
type Changes struct {
	// Held lists changed names that were held or reserved before the change. A name may appear twice, and also
	// in Free.
	Held []string
	// Free lists changed names that were free before the change. If such a name is free now, it was
	// held only in between.
	Free []string
	// Ended lists the holds that expired or were force-released, oldest first.
	Ended []sema.EndedHold
	// Lost is true if the lists are incomplete and anything may have changed, because the buffer
	// overflowed or the machine restored a snapshot.
	Lost bool
	// LastToken is the token of the newest hold that these changes cover. A hold with a higher
	// token was granted later.
	LastToken uint64
}

// Watch starts collecting changes. A machine has one Watch at a time, so any earlier Watch receives
// no further changes.
func (m *Machine) Watch() *Watch {
	m.mu.Lock()
	defer m.mu.Unlock()
	w := &Watch{m: m, changed: make(chan struct{}, 1), round: m.nextWatchRound()}
	m.state.watch = w
	return w
}

// nextWatchRound returns a round number that no semaphore has yet.
func (m *Machine) nextWatchRound() uint32 {
	m.watchRounds = max(1, m.watchRounds+1) // 0 is reserved for new semaphores
	return m.watchRounds
}

// Close stops collecting changes.
func (w *Watch) Close() {
	w.m.mu.Lock()
	defer w.m.mu.Unlock()
	if w.m.state.watch == w {
		w.m.state.watch = nil
	}
}

// Changed returns a channel that receives a value when there are changes to take.
func (w *Watch) Changed() <-chan struct{} { return w.changed }

// Take returns the changes since the last call to Take.
func (w *Watch) Take() Changes {
	w.m.mu.Lock()
	defer w.m.mu.Unlock()
	taken := w.changes
	taken.LastToken = w.m.state.lastToken
	w.changes = Changes{}
	w.bytes = 0
	w.round = w.m.nextWatchRound()
	return taken
}

// Lost reports whether the next Take will set [Changes.Lost].
func (w *Watch) Lost() bool {
	w.m.mu.RLock()
	defer w.m.mu.RUnlock()
	return w.changes.Lost
}

func (w *Watch) signal() {
	wakeup.Signal(w.changed)
}

// markLost discards the buffered changes and signals that anything may have changed.
func (w *Watch) markLost() {
	w.changes = Changes{Lost: true}
	w.signal()
}

// add accounts for a change of the given size, and reports whether it fits in the buffer.
func (w *Watch) add(bytes int) bool {
	if w.bytes += changeBytes + bytes; w.bytes > maxChangedBytes && !w.changes.Lost {
		w.markLost()
	}
	return !w.changes.Lost
}

// recordChange must be called before a holder, waiter or reservation of s is added, removed or revoked, and
// before its limit changes.
func (st *state) recordChange(s *semaphore) {
	if w := st.watch; w != nil && s.watchRound != w.round {
		w.record(s)
	}
}

func (w *Watch) record(s *semaphore) {
	s.watchRound = w.round
	if !w.add(len(s.name)) {
		return
	}
	if s.occupied() {
		w.changes.Held = append(w.changes.Held, s.name)
	} else {
		w.changes.Free = append(w.changes.Free, s.name)
	}
	w.signal()
}

// recordEnd records a hold that is about to be reclaimed or force-released, once for each name. A finished
// hold that reaches the end of its minimum hold time does not count as expired.
func (st *state) recordEnd(s *semaphore, token uint64, forced bool) {
	w := st.watch
	if w == nil {
		return
	}
	h := s.find(token)
	if !forced && s.isFinished(h) {
		return
	}
	for s := range st.partsOf(s, h) {
		bytes := changeBytes + len(s.name) + len(h.owner)
		if m := s.member(token); m != nil {
			bytes += termsBytes + len("9999,")*len(m.slots)
		}
		if ml := st.multiOf(h); ml != nil {
			bytes += int(ml.size())
		}
		if w.add(bytes) {
			ended := sema.EndedHold{Info: st.info(sema.ForcedReleased, s, s.find(token)), Forced: forced, At: timeOf(st.wall(st.clock))}
			w.changes.Ended = append(w.changes.Ended, ended)
		}
	}
}

// semaphoreView is the part of a semaphore's state that must be read under the machine's lock.
type semaphoreView struct {
	sema.Semaphore
	holders selection
}

func (st *state) view(s *semaphore) semaphoreView {
	l := semaphoreView{
		Semaphore: sema.Semaphore{Name: s.name, Line: s.queue.show(MaxShown), Waiting: s.queue.len(),
			Reservations: st.showReservations(s, MaxShown), Reserved: s.shownReservations(), Limit: st.limitOf(s)},
		holders: st.holders(s, 0, MaxShown),
	}
	if s.group != nil {
		l.Holding = s.group.len()
	} else if s.held() {
		l.Holding = 1
	}
	return l
}

// cost returns the size of l in the units of maxReadCost. 32 slots take about as many bytes as a
// holder.
func (l *semaphoreView) cost() int {
	return 1 + min(l.Holding, MaxShown) + len(l.Line) + len(l.Reservations) + l.holders.slots/32
}

func describeViews(views []semaphoreView) []sema.Semaphore {
	semaphores := make([]sema.Semaphore, len(views))
	for i, l := range views {
		semaphores[i] = l.Semaphore
		semaphores[i].Holders = l.holders.infos()
	}
	return semaphores
}

// Semaphores returns the state of the named semaphores in the given order, including free ones.
// Entries may be applied during the call, so each result reflects some moment within it. To bound
// the time for which it locks the machine, Semaphores may return results for only the first names.
func (m *Machine) Semaphores(names []string) []sema.Semaphore {
	return describeViews(m.viewNames(names))
}

func (m *Machine) viewNames(names []string) (views []semaphoreView) {
	views = make([]semaphoreView, 0, min(len(names), pageSize))
	m.mu.RLock()
	defer m.mu.RUnlock()
	for cost := 0; len(views) < cap(views) && cost < maxReadCost; {
		l := semaphoreView{Semaphore: sema.Semaphore{Name: names[len(views)]}}
		if s, held := m.state.semaphores.get(l.Name); held {
			l = m.state.view(s)
			cost += l.cost()
		}
		views = append(views, l)
	}
	return views
}

// SemaphoresWithPrefix returns the next page of held semaphores whose names start with prefix and
// sort after after, in ascending order. more is true if others may follow.
func (m *Machine) SemaphoresWithPrefix(prefix, after string) (page []sema.Semaphore, more bool) {
	views, more := m.viewPage(prefix, after)
	return describeViews(views), more
}

func (m *Machine) viewPage(prefix, after string) (views []semaphoreView, more bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	cost := 0
	m.state.semaphores.ascend(max(prefix, after), func(name string, s *semaphore) bool {
		switch {
		case !strings.HasPrefix(name, prefix):
			return false
		case name == after:
			return true
		case len(views) == pageSize || cost >= maxReadCost:
			more = true
			return false
		}
		views = append(views, m.state.view(s))
		cost += views[len(views)-1].cost()
		return true
	})
	return views, more
}
