package fsm

import (
	"time"

	"github.com/semanode/sema"
)

// semaphore is a name that somebody holds, or has held, see [semaphores].
type semaphore struct {
	name string
	// alone is the hold of an acquire without terms, beside which nobody else holds. Its token is 0 if there is
	// none. It is part of the semaphore because most are locks, and one allocation is enough for them.
	alone hold
	group *group // who holds on terms; nil if nobody does
	line  *line  // of those who wait; nil if nobody ever did
	// changed belongs to [copyOnWrite], whose saveSemaphore is called before any change.
	changed lastChange
	idle    bool   // it is in the ring of [semaphores]
	noted   uint32 // the last round of a [Watch] that has it among its names
}

// hold is one owner's, under one token.
type hold struct {
	token    uint64
	owner    string
	timeout  time.Duration
	deadline Time
	created  int64 // wall clock
	updated  int64 // wall clock
	client   sema.ClientID
	seq      uint64
	// claimed is set once the hold was touched or its attempt was repeated: its owner knows of it, or may
	// know. A Cancel does not end it then.
	claimed bool
	account *account // nil: nobody's; a capture reads its name only, which never changes
}

func (h *hold) overdue(now Time) bool { return h.deadline <= now }

func (h *hold) attempt() attemptID { return attemptID{h.client, h.seq} }

func (s *semaphore) held() bool { return s.alone.token != 0 || s.group != nil }

// fits reports whether an acquire on these terms may hold beside all who hold now.
func (s *semaphore) fits(t *sema.Terms) bool {
	return s.alone.token == 0 && (s.group == nil || s.group.fits(termsOf(t)))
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
	if token != 0 && s.alone.token == token {
		return &s.alone, nil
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

// first returns the oldest hold, but a finished one only if all are. The semaphore must be held.
func (s *semaphore) first() *hold {
	if s.group != nil {
		return &s.group.oldest().hold
	}
	return &s.alone
}

// each visits the holds from behind a token on, in the order of their grants, until visit returns false.
func (s *semaphore) each(after uint64, visit func(*hold, *member) bool) {
	switch {
	case s.group != nil:
		s.group.ascend(after, func(m *member) bool { return visit(&m.hold, m) })
	case s.alone.token > after:
		visit(&s.alone, nil)
	}
}
