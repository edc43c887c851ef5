package fsm

// maxIdle is the number of free semaphores that are kept in memory.
const maxIdle = 1024

// semaphores indexes the held semaphores by name.
//
// Most released names are soon acquired again, and inserting and deleting a semaphore costs more than
// the rest of the two commands. The last maxIdle released semaphores therefore stay in the map without
// holders. They are not part of the replicated state, and readers and snapshots skip them.
type semaphores struct {
	all        orderedMap[string, *semaphore]
	held       int          // number of semaphores with holders
	maxIdle    int          // capacity of idle
	idle       []*semaphore // ring of the semaphores whose idle flag is set; some may be held again
	oldestIdle int          // index of the oldest element of idle
}

func newSemaphores() semaphores {
	return semaphores{maxIdle: maxIdle, all: newOrderedMap(func(a, b entry[string, *semaphore]) bool { return a.key < b.key })}
}

func (ss *semaphores) get(name string) (*semaphore, bool) {
	if s, ok := ss.all.get(name); ok && s.held() {
		return s, true
	}
	return nil, false
}

func (ss *semaphores) len() int { return ss.held }

// getOrCreate returns the semaphore for a free name. The caller must add a holder immediately.
func (ss *semaphores) getOrCreate(name string, cow *copyOnWrite) *semaphore {
	ss.held++
	s, kept := ss.all.get(name)
	if kept {
		cow.saveSemaphore(s)
		return s
	}
	s = &semaphore{name: name, changed: cow.newChange()}
	ss.all.set(name, s)
	return s
}

// free marks s as idle, and evicts the oldest idle semaphore if the ring is full. s must have no
// holders or waiters.
func (ss *semaphores) free(s *semaphore) {
	ss.held--
	if s.idle {
		return
	}
	s.idle = true
	if len(ss.idle) < ss.maxIdle {
		ss.idle = append(ss.idle, s)
		return
	}
	oldest := ss.idle[ss.oldestIdle]
	ss.idle[ss.oldestIdle] = s
	ss.oldestIdle = (ss.oldestIdle + 1) % ss.maxIdle
	if oldest.idle = false; !oldest.held() {
		ss.all.delete(oldest.name)
	}
}

// append adds a semaphore whose name sorts after all others. It is invisible to get and len until
// buildIndex is called.
func (ss *semaphores) append(s *semaphore) { ss.all.append(s.name, s) }

// buildIndex must be called once, after the last append.
func (ss *semaphores) buildIndex() {
	ss.all.buildIndex()
	ss.held = ss.all.len()
}

// ascend visits the held semaphores with names of at least from, in order, until visit returns false.
func (ss *semaphores) ascend(from string, visit func(string, *semaphore) bool) {
	ss.all.ascend(from, func(name string, s *semaphore) bool { return !s.held() || visit(name, s) })
}
