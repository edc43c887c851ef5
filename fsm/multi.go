package fsm

import (
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/failpoint"
)

// A multiLock is a request for several names. It is immutable, so snapshots share it.
//
// Once it is granted, each name has an ordinary hold with the same token, and the state maps that token to
// the multiLock. Every change to one of these holds is applied to all of them. See reservation.go for how
// a multiLock waits.
type multiLock struct {
	parts []sema.Part // all names, in the order of the request
	terms sema.Terms  // of the request; canonical
}

func isMulti(t *sema.Terms) bool { return t != nil && t.Also != (sema.Parts{}) }

func newMultiLock(name string, terms *sema.Terms) *multiLock {
	t := terms.Canonical()
	parts := append(make([]sema.Part, 0, 1+t.Also.Len()), sema.Part{Name: name, Permits: t.Permits, Weight: t.Weight, Shared: t.Shared})
	return &multiLock{parts: slices.AppendSeq(parts, t.Also.All()), terms: t}
}

// termsAt returns the lock options for the i-th name, or nil if it is a plain exclusive lock.
func (ml *multiLock) termsAt(i int) *sema.Terms {
	t := ml.terms
	part := ml.parts[i].Terms()
	t.Permits = part.Permits
	t.Weight = part.Weight
	t.Shared = part.Shared
	t.Also = sema.Parts{}
	if t == (sema.Terms{}) {
		return nil
	}
	own := t // allocated only here
	return &own
}

func (ml *multiLock) index(name string) int {
	return slices.IndexFunc(ml.parts, func(p sema.Part) bool { return p.Name == name })
}

// others returns all parts but the one with the given name.
func (ml *multiLock) others(name string) sema.Parts {
	i := ml.index(name)
	if i == 0 {
		return ml.terms.Also
	}
	return sema.NewParts(slices.Concat(ml.parts[:i], ml.parts[i+1:])...)
}

// multiOf returns the multi-lock that h is part of, or nil.
func (st *state) multiOf(h *hold) *multiLock {
	if !h.state.has(multiFlag) {
		return nil
	}
	ml, _ := st.multiLocks.get(h.token)
	return ml
}

// partsOf iterates over the semaphores that have a hold with the token of h, which is a hold of s.
func (st *state) partsOf(s *semaphore, h *hold) iter.Seq[*semaphore] {
	ml := st.multiOf(h)
	token := h.token
	return func(yield func(*semaphore) bool) {
		if ml == nil {
			yield(s)
			return
		}
		for _, p := range ml.parts {
			if part, ok := st.semaphores.get(p.Name); ok && part.find(token) != nil && !yield(part) {
				return
			}
		}
	}
}

// decideMulti is decide for a multi-lock.
func (st *state) decideMulti(c *Command) (Result, *hold) {
	if s, ok := st.semaphores.get(c.Name); ok {
		if r, ok := st.findGrant(c, s); ok {
			return r, nil
		}
	}
	ml := newMultiLock(c.Name, c.Terms)
	free := st.firstBlocked(ml, 0, math.MaxUint64)
	switch {
	case free == len(ml.parts) && (c.Wait || c.Token != NoHold):
		if err := st.checkHoldQuota(c, len(ml.parts), st.newNames(ml)); err != nil {
			return Result{Err: err}, nil
		}
		s, h := st.grantMulti(ml, st.newHold(c.Owner, c.Timeout, idOf(c.Attempt), st.accountOf(c), c.Terms))
		r := st.holdResult(s, h)
		r.New = true
		return r, nil
	case c.Wait:
		return st.waitMulti(c, ml, free), nil
	}
	switch v := st.lookMulti(ml, st.clock); {
	case v.Held && (v.Token == 0 || c.Token == 0 || c.Token == NoHold):
		return Result{Info: v.Info}, nil
	case v.Held && v.Token == c.Token && v.Deadline == c.Deadline && st.budget > 0:
		first, r := st.evict(st.expiredBlockersOf(ml, st.clock, st.budget))
		return r, &first
	}
	return Result{Info: sema.Info{Status: sema.ReleasedInTheMeanTime, Name: c.Name}}, nil
}

// firstBlocked returns the index of the first name, from the given one on, that a request with this ticket
// number cannot reserve now. It returns the number of names if there is none.
func (st *state) firstBlocked(ml *multiLock, from int, number uint64) int {
	for i := from; i < len(ml.parts); i++ {
		s, ok := st.semaphores.get(ml.parts[i].Name)
		if !ok {
			continue
		}
		if failpoint.On(failpoint.GrantsUnreserved) && i == len(ml.parts)-1 && s.group != nil && !ml.parts[i].Terms().Exclusive() {
			continue
		}
		head := s.queue.head()
		olderWaiter := head != nil && head.number < number
		if olderWaiter || !s.fits(ml.termsAt(i)) {
			return i
		}
	}
	return len(ml.parts)
}

// newNames returns the number of names of ml that are not in use.
func (st *state) newNames(ml *multiLock) (n int) {
	for _, p := range ml.parts {
		if _, ok := st.semaphores.get(p.Name); !ok {
			n++
		}
	}
	return n
}

// lookMulti implements [Machine.LookAs] for a multi-lock. It reports an expired hold only if expired holds
// are all that blocks the request on any name.
func (st *state) lookMulti(ml *multiLock, now Time) (v View) {
	for i, p := range ml.parts {
		s, ok := st.semaphores.get(p.Name)
		if !ok {
			continue
		}
		if s.queue.len() == 0 && s.fitsAt(ml.termsAt(i), now) {
			continue
		}
		expired := s.expiredBlockers(ml.termsAt(i), now, 1)
		if s.queue.len() > 0 || len(expired) == 0 {
			return View{Held: true, Deadline: math.MaxInt64, Info: st.blockerInfo(s)}
		}
		if !v.Held {
			v = View{Held: true, Token: expired[0].token, Deadline: expired[0].deadline, Info: st.blockerInfo(s)}
		}
	}
	return v
}

// expiredBlockersOf returns up to limit expired holds that block any name of ml.
func (st *state) expiredBlockersOf(ml *multiLock, now Time, limit int) (all []blocker) {
	for i, p := range ml.parts {
		if s, ok := st.semaphores.get(p.Name); ok && len(all) < limit {
			all = append(all, s.expiredBlockers(ml.termsAt(i), now, limit-len(all))...)
		}
	}
	return all
}

// ExpiredBlockers returns up to limit expired holds that block an acquire of one or more names. It returns none if
// anything else blocks the acquire too. terms may be nil.
func (m *Machine) ExpiredBlockers(name string, terms *sema.Terms, now Time, limit int) (found []Deadline) {
	request := termsOf(terms)
	ml := newMultiLock(name, &request)
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.state.lookMulti(ml, now).Token == 0 {
		return nil
	}
	for _, b := range m.state.expiredBlockersOf(ml, now, limit) {
		found = append(found, b.in.deadline(b.in.lookup(b.token)))
	}
	return found
}

// grantMulti adds a copy of h to every name of ml, and returns the first. The caller must have checked
// that all names have enough free permits.
func (st *state) grantMulti(ml *multiLock, h hold) (first *semaphore, firstHold *hold) {
	h.state |= multiFlag
	st.multiLocks.set(h.token, ml)
	st.size += ml.size()
	for i, p := range ml.parts {
		s := st.open(p.Name)
		st.cow.saveSemaphore(s)
		if added, _ := st.addHold(s, h, ml.termsAt(i)); i == 0 {
			first = s
			firstHold = added
		}
	}
	return first, firstHold
}

// open returns the semaphore for a name, and creates it if it is not in use.
func (st *state) open(name string) *semaphore {
	if s, ok := st.semaphores.get(name); ok {
		return s
	}
	return st.semaphores.getOrCreate(strings.Clone(name), &st.cow) // otherwise it would retain all names of the request
}

// endMulti is end for a multi-lock. It frees all names before any queue is served.
func (st *state) endMulti(s *semaphore, h *hold, ml *multiLock) (ended hold, r Result) {
	token := h.token
	for part := range st.partsOf(s, h) {
		if failpoint.On(failpoint.ReleasesOneName) && part != s && part.name == ml.parts[len(ml.parts)-1].Name {
			continue
		}
		ended, r = st.removeHold(part, token)
		st.reconsider(part)
	}
	st.multiLocks.delete(token)
	st.size -= ml.size()
	st.allowance += changesPerName * len(ml.parts)
	return ended, r
}

// otherSlotsAndFences returns the values of AlsoSlots and AlsoFences in [sema.Sharing] for a hold of s.
func (st *state) otherSlotsAndFences(s *semaphore, h *hold, ml *multiLock) (slots, fences string) {
	if !slices.ContainsFunc(ml.parts, func(p sema.Part) bool { return p.Name != s.name && !p.Terms().Exclusive() }) {
		return "", ""
	}
	var allSlots, allFences []string
	for part := range st.partsOf(s, h) {
		switch m := part.member(h.token); {
		case part == s:
		case m == nil:
			allSlots = append(allSlots, "0")
			allFences = append(allFences, strconv.FormatUint(h.token, 10))
		default:
			allSlots = append(allSlots, joinNumbers(m.slots))
			allFences = append(allFences, m.fence)
		}
	}
	return strings.Join(allSlots, ";"), strings.Join(allFences, ";")
}

// Names returns the number of names that a command affects: more than 1 if it swaps several, acquires a
// multi-lock, or refers to the hold or ticket of one. The leader uses it to bound the work of an entry. It
// takes no lock while there is no multi-lock.
func (m *Machine) Names(c *Command) int {
	if c.Swap != nil {
		return len(c.Swap.Steps)
	}
	if c.Kind == Acquire && c.Terms != nil {
		return 1 + c.Terms.Also.Len()
	}
	if c.Kind == Acquire || !m.hasMultiLocks.Load() {
		return 1
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	if ml, ok := m.state.multiLocks.get(c.Token); ok {
		return len(ml.parts)
	}
	if t := m.state.tickets.byAttempt[idOf(c.Attempt)]; t != nil {
		return t.names()
	}
	if s, ok := m.state.semaphores.get(c.Name); ok && c.Token == 0 {
		if h := m.state.findAttempt(s, c.Attempt); h != nil && h.state.has(multiFlag) {
			return len(m.state.multiOf(h).parts)
		}
	}
	return 1
}
