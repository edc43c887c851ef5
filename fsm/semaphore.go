package fsm

import (
	"time"

	"github.com/semanode/sema"
)

// semaphore is the state of a name that is held, or was held recently (see [semaphores]).
type semaphore struct {
	name string
	// exclusive is the hold of an acquire without lock options. Its token is 0 if there is none. Most
	// semaphores are plain locks, and embedding the hold lets them use a single allocation.
	exclusive hold
	group     *group // the holders with lock options; nil if there are none
	queue     *queue // nil until the first waiter arrives
	// changed is maintained by [copyOnWrite]. Call saveSemaphore before changing the holders.
	changed    lastChange
	idle       bool   // listed in the idle ring of [semaphores]
	watchRound uint32 // the last round in which a [Watch] recorded this name
}

// A hold is one grant of a semaphore, identified by its token.
type hold struct {
	token    uint64
	owner    string
	timeout  time.Duration
	deadline Time
	created  int64 // wall-clock time
	updated  int64 // wall-clock time
	client   sema.ClientID
	seq      uint64
	// claimed is set once the hold is renewed or its attempt is retried. The holder may then know of
	// the grant, so a Cancel no longer revokes it.
	claimed bool
	account *account // may be nil; a capture reads only its identity, which never changes
}

func (h *hold) expired(now Time) bool { return h.deadline <= now }

func (h *hold) attempt() attemptID { return attemptID{h.client, h.seq} }

func (s *semaphore) held() bool { return s.exclusive.token != 0 || s.group != nil }

// fits reports whether an acquire with options t can hold the semaphore together with all current
// holders.
func (s *semaphore) fits(t *sema.Terms) bool {
	return s.exclusive.token == 0 && (s.group == nil || s.group.fits(termsOf(t)))
}

// find returns the hold with this token, or nil. The hold of a [member] must not be modified.
func (s *semaphore) find(token uint64) *hold {
	h, _ := s.lookup(token)
	return h
}

// lookup is like find, but also returns the hold's member if it has lock options.
func (s *semaphore) lookup(token uint64) (*hold, *member) {
	if s.group != nil {
		if m := s.group.find(token); m != nil {
			return &m.hold, m
		}
		return nil, nil
	}
	if token != 0 && s.exclusive.token == token {
		return &s.exclusive, nil
	}
	return nil, nil
}

// member returns the member of the group with this token, or nil.
func (s *semaphore) member(token uint64) *member {
	if s.group == nil {
		return nil
	}
	return s.group.find(token)
}

// first returns the oldest active hold or, if all are finished, the oldest finished one. s must be
// held.
func (s *semaphore) first() *hold {
	if s.group != nil {
		return &s.group.oldest().hold
	}
	return &s.exclusive
}

// each visits the holds with tokens above after, in grant order, until visit returns false.
func (s *semaphore) each(after uint64, visit func(*hold, *member) bool) {
	switch {
	case s.group != nil:
		s.group.ascend(after, func(m *member) bool { return visit(&m.hold, m) })
	case s.exclusive.token > after:
		visit(&s.exclusive, nil)
	}
}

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
