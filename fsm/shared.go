package fsm

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/failpoint"
)

// This file implements commands on semaphores whose holders have lock options. See [group].

// MaxEffects is the maximum number of holds that one entry ends or grants, beyond one of each per
// command. Processing that many takes about a millisecond. The rest is deferred to the next entry,
// so that admitting ten thousand queued readers does not delay other requests.
const MaxEffects = 256

// NoHold is a token that no hold ever has. An Acquire that names it as the expired hold is never
// granted.
const NoHold = math.MaxUint64

// memberAttempt is the key under which [state] indexes the members of groups by attempt.
type memberAttempt struct {
	in *semaphore
	attemptID
}

// findAttempt returns the hold that was granted to an attempt, or nil. An attempt without a client ID
// matches no hold.
func (st *state) findAttempt(s *semaphore, a sema.Attempt) *hold {
	switch {
	case a.Client.IsZero():
		return nil
	case s.group == nil:
		if s.exclusive.client == a.Client && s.exclusive.seq == a.Seq {
			return &s.exclusive
		}
		return nil
	}
	if token, ok := st.attempts[memberAttempt{s, idOf(a)}]; ok {
		return s.find(token)
	}
	return nil
}

// isFinished reports whether h was released but is kept until its minimum hold time ends.
func (s *semaphore) isFinished(h *hold) bool {
	m := s.member(h.token)
	return m != nil && m.finished
}

// decideGroup is decide for a semaphore that is held by a group. If it reclaims expired holds, it
// returns the first one.
func (st *state) decideGroup(c *Command, s *semaphore) (Result, *hold) {
	if h := st.findAttempt(s, c.Attempt); h != nil && !retryIsNew(c) {
		if s.isFinished(h) {
			return Result{Err: sema.ErrAttemptFinished}, nil
		}
		return st.claimOnRetry(s, h), nil
	}
	sawExpired := c.Token != 0 && !c.Wait
	mustRetry := s.group.firstElapsed(st.clock) != nil // this entry had no budget left to remove them all
	switch {
	case (s.queue.len() == 0 || failpoint.On(failpoint.Overtaking)) && s.fits(c.Terms):
		if c.Token == NoHold {
			break
		}
		if err := st.checkHoldQuota(c, false); err != nil {
			return Result{Err: err}, nil
		}
		st.cow.saveSemaphore(s)
		return st.grantTo(c, s), nil
	case c.Wait:
		return st.wait(s, c), nil
	case sawExpired && st.budget > 0:
		if h := s.find(c.Token); h != nil && h.deadline == c.Deadline && h.expired(st.clock) {
			terms := termsOf(c.Terms)
			if t := s.queue.head(); t != nil {
				terms = termsOf(t.terms)
			}
			if first, r, ended := st.evictBlockers(s, terms); ended {
				return r, &first
			}
		}
	case sawExpired:
		mustRetry = true
	}
	if mustRetry || c.Token == NoHold && s.queue.len() == 0 && s.fits(c.Terms) {
		return Result{Info: sema.Info{Status: sema.ReleasedInTheMeanTime, Name: c.Name}}, nil
	}
	return Result{Info: st.info(sema.OwnedBySomeoneElse, s, s.first())}, nil
}

// evictBlockers reclaims the expired holds that block a request with the given lock options. It returns
// the first hold that it ended, if any.
func (st *state) evictBlockers(s *semaphore, terms sema.Terms) (first hold, r Result, ended bool) {
	blockers := s.group.blockers(terms, st.clock, st.budget)
	if len(blockers) == 0 {
		return hold{}, Result{}, false
	}
	for _, m := range blockers {
		st.recordEnd(s, m.token, false)
	}
	first, r = st.forceEnd(s, blockers[0].token)
	for _, m := range blockers[1:] {
		st.endExtra(s, m)
	}
	r.Info.Waiting = s.queue.len()
	return first, r, true
}

// endExtra ends a hold in addition to the command's own effect. It charges the entry's budget and
// reports the hold in [Result.More].
func (st *state) endExtra(s *semaphore, m *member) {
	st.budget--
	before := len(st.extra)
	_, r := st.end(s, m.token)
	st.extra = slices.Insert(st.extra, before, Effect{Ended: r.Ended, Held: r.Held, Finished: r.Finished, Granted: r.Granted})
}

// finish releases a hold before the end of its minimum hold time. The hold keeps its permits until
// then, and cannot be renewed.
func (st *state) finish(s *semaphore, m *member) Result {
	if !m.finished {
		st.recordChange(s)
		st.cow.saveSemaphore(s)
		st.size -= s.group.fences.sharedBytes
		m = s.group.change(m.token, func(m *member) {
			if failpoint.On(failpoint.LongLeast) {
				m.until = m.until.Add(time.Hour)
			}
			m.finished, m.deadline = true, m.until
		})
		st.size += s.group.fences.sharedBytes
		st.finished++
	}
	return Result{Finished: true, Deadline: m.deadline}
}

// removeElapsed removes a semaphore's finished holds whose minimum hold time has elapsed, as far as the
// entry's budget allows.
func (st *state) removeElapsed(name string) {
	s, held := st.semaphores.get(name)
	for held && s.group != nil && st.budget > 0 {
		m := s.group.firstElapsed(st.clock)
		if m == nil {
			return
		}
		st.endExtra(s, m)
	}
}

// beginEntry sets the entry's budget (see [MaxEffects]) and continues the grants that earlier entries
// deferred. It serves the queue with the oldest ticket first, so that the order depends only on the
// replicated state.
func (st *state) beginEntry(budget int) {
	st.budget = budget
	if len(st.unserved) == 0 {
		return
	}
	queues := st.unserved
	st.unserved = nil
	slices.SortFunc(queues, func(a, b *semaphore) int { return cmp.Compare(a.queue.first.number, b.queue.first.number) })
	for _, s := range slices.Compact(queues) {
		if st.budget == 0 {
			st.unserved = append(st.unserved, s)
			continue
		}
		st.budget--
		st.cow.saveSemaphore(s)
		var r Result
		before := len(st.extra)
		st.grantWaiters(s, &r)
		st.extra = slices.Insert(st.extra, before, Effect{Granted: r.Granted})
	}
}

// endEntry reports whether any grant was deferred to the next entry.
func (st *state) endEntry() (unserved bool) {
	if len(st.unserved) > 0 { // the waiters may have left or become blocked since
		st.unserved = slices.DeleteFunc(st.unserved, func(s *semaphore) bool { return s.queue.len() == 0 || !s.fits(s.queue.first.terms) })
	}
	return len(st.unserved) > 0
}

// Unserved reports whether a waiter could be granted a hold now but was deferred by [MaxEffects].
// The next entry continues the work, so the leader proposes one if there is no other traffic.
// Unserved takes no lock.
func (m *Machine) Unserved() bool { return m.unserved.Load() }

// grantMember adds a hold with lock options to the semaphore's group, and assigns its slots and fence.
func (st *state) grantMember(s *semaphore, h hold, terms sema.Terms) *member {
	if s.group == nil {
		s.group = newGroup()
		st.size += groupBytes + textBytes(s.name)
	}
	m := &member{hold: h, terms: terms}
	m.fenceID, m.fence = s.group.fences.next(st.level, h.token, s.group.active.Len())
	if terms.AtLeast > 0 {
		m.until = st.clock.Add(terms.AtLeast)
		m.deadline = max(m.deadline, m.until)
	}
	if !terms.Shared {
		m.slots = s.group.slots.lowest(weightOf(terms))
	}
	st.size -= s.group.fences.sharedBytes
	st.addMember(s, m)
	st.size += s.group.fences.sharedBytes + m.size()
	return m
}

// addMember adds a member to the group of its semaphore.
func (st *state) addMember(s *semaphore, m *member) {
	s.group.add(m)
	if m.finished {
		st.finished++
	}
	if !m.client.IsZero() {
		st.attempts[memberAttempt{s, m.attempt()}] = m.token
	}
}

// removeMember removes a member from its group, and removes the group if it is then empty.
func (st *state) removeMember(s *semaphore, token uint64) (_ hold, finished bool) {
	st.size -= s.group.fences.sharedBytes
	m := s.group.remove(token)
	st.size = st.size + s.group.fences.sharedBytes - m.size()
	if m.finished {
		st.finished--
	}
	if key := (memberAttempt{s, m.attempt()}); st.attempts[key] == token {
		delete(st.attempts, key)
	}
	if s.group.len() == 0 {
		s.group = nil
		st.size -= groupBytes + textBytes(s.name)
	}
	return m.hold, m.finished
}
