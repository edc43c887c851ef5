package oracle_test

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// fault is a bug in the simulated service.
type fault string

const (
	earlyExpiry      fault = "early expiry"
	twoHolders       fault = "two holders"
	staleGet         fault = "stale read"
	tokenReset       fault = "token reset"
	lastFirst        fault = "last come, first served"
	ghost            fault = "canceled waiter is granted"
	forgotten        fault = "an acknowledged hold is forgotten"
	wrongRelease     fault = "release ignores the token"
	lateNotification fault = "late notification of a lost lock"
	lostRenewal      fault = "acknowledged renewal is lost"

	// These require lock options.
	overtaking    fault = "request bypasses the queue"
	sameSlot      fault = "all have the same slots"
	noMinHoldTime fault = "release ignores the minimum hold time"
)

// world simulates a small lock service and its clients in virtual time. Each call takes some time to
// arrive and executes atomically. Its response may be lost.
type world struct {
	rng     *rand.Rand
	fault   fault
	names   int
	calls   int // calls that are still to be made
	now     time.Duration
	due     events
	token   uint64
	seq     uint64
	sems    map[string]*simulated
	ops     []oracle.Op
	holds   []oracle.Hold
	unknown int  // percentage of calls whose response is lost
	mixed   bool // acquires use all kinds of lock options
}

// simTerms lists the lock options of a mixed world.
var simTerms = []sema.Terms{{}, {Shared: true}, {Shared: true, Weight: 2}, {Permits: 2}, {Permits: 3}, {Permits: 4, Weight: 3}, {AtLeast: 200 * time.Millisecond},
	{Permits: 3, AtLeast: 500 * time.Millisecond}}

func (w *world) terms() sema.Terms {
	if !w.mixed {
		return sema.Terms{}
	}
	return simTerms[w.rng.IntN(len(simTerms))]
}

// simulated is a semaphore of the service.
type simulated struct {
	held   []*simHold // in the order of their grants
	before *simHold   // an earlier lock, for stale responses
	queue  []*waiter
}

type simHold struct {
	token    uint64
	owner    string
	timeout  time.Duration
	deadline time.Duration
	terms    sema.Terms
	kept     time.Duration // end of the minimum hold time
	finished bool          // released before kept
	slots    []int
}

func (s *simulated) find(token uint64) *simHold {
	if i := slices.IndexFunc(s.held, func(h *simHold) bool { return h.token == token }); i >= 0 {
		return s.held[i]
	}
	return nil
}

// first returns the oldest lock, preferring one that is not finished, or nil.
func (s *simulated) first() *simHold {
	for _, h := range s.held {
		if !h.finished {
			return h
		}
	}
	if len(s.held) > 0 {
		return s.held[0]
	}
	return nil
}

// simFit reports whether a request with options t fits next to the holders.
func simFit(t sema.Terms, holders []*simHold) bool {
	sum := max(1, t.Weight)
	most := 1 << 30
	if !t.Shared {
		most = max(1, t.Permits)
	}
	for _, h := range holders {
		if sum += max(1, h.terms.Weight); !h.terms.Shared {
			most = min(most, max(1, h.terms.Permits))
		}
	}
	return sum <= most
}

// waiter is a queued acquire.
type waiter struct {
	op     int
	gone   bool // its client has given up
	notify func(*simHold)
}

const simTimeout = 300 * time.Millisecond

func newWorld(seed uint64, f fault, clients, names, calls int) *world {
	w := &world{rng: rand.New(rand.NewPCG(seed, 1)), fault: f, names: names, calls: calls, sems: map[string]*simulated{}, unknown: 8}
	for n := range names {
		w.sems[fmt.Sprint("n", n)] = &simulated{}
	}
	for c := range clients {
		w.at(w.upTo(20), func() { w.runClient(fmt.Sprint("c", c)) })
	}
	return w
}

// history runs the simulation and returns its history.
func (w *world) history() oracle.History {
	for len(w.due) > 0 {
		e := heap.Pop(&w.due).(simEvent)
		w.now = e.at
		e.do()
	}
	return oracle.History{Ops: w.ops, Holds: w.holds}
}

func (w *world) upTo(ms int) time.Duration { return time.Duration(w.rng.IntN(ms+1)) * time.Millisecond }
func (w *world) chance(percent int) bool   { return w.rng.IntN(100) < percent }

func (w *world) at(after time.Duration, do func()) {
	w.seq++
	heap.Push(&w.due, simEvent{w.now + after, w.seq, do})
}

// broken reports whether the service shows this fault now, which it does with the given
// probability.
func (w *world) broken(f fault, percent int) bool { return w.fault == f && w.chance(percent) }

func describe(status sema.Status, name string, h *simHold) sema.Info {
	info := sema.Info{Status: status, Name: name, Owner: h.owner, Token: h.token, Timeout: h.timeout}
	if h.terms != (sema.Terms{}) {
		info.SetSharing(sema.Sharing{Terms: h.terms, Finished: h.finished, Slots: strings.Trim(strings.ReplaceAll(fmt.Sprint(h.slots), " ", ","), "[]")})
	}
	return info
}

// acquire executes one try. Like the real service, it reclaims expired locks only if that lets the
// request fit, and grants nothing in that case.
func (w *world) acquire(s *simulated, i int) func() (sema.Info, error) {
	return func() (sema.Info, error) {
		op := w.ops[i]
		queued := len(s.queue) > 0 && !w.broken(overtaking, 50)
		switch {
		case !queued && simFit(op.Terms, s.held):
			if w.mixed && w.chance(5) { // the leader has seen a hold that is gone
				return sema.Info{Status: sema.ReleasedInTheMeanTime, Name: op.Name}, nil
			}
			return describe(sema.Acquired, op.Name, w.grant(s, op)), nil
		case w.broken(twoHolders, 10):
			return describe(sema.Acquired, op.Name, w.grant(s, op)), nil
		}
		out := w.blockers(s, op.Terms)
		if len(out) == 0 {
			return describe(sema.OwnedBySomeoneElse, op.Name, s.first()), nil
		}
		first := *out[0]
		for _, h := range out {
			w.free(s, h)
		}
		return describe(sema.ForcedReleased, op.Name, &first), nil
	}
}

// blockers returns the expired locks that block the first waiter or, if there is none, a request with
// options t.
func (w *world) blockers(s *simulated, t sema.Terms) (out []*simHold) {
	if len(s.queue) > 0 {
		t = w.ops[s.queue[0].op].Terms
	}
	rest := slices.Clone(s.held)
	for !simFit(t, rest) {
		i := slices.IndexFunc(rest, func(h *simHold) bool { return h.deadline <= w.now })
		if i < 0 {
			return nil
		}
		out = append(out, rest[i])
		rest = slices.Delete(rest, i, i+1)
	}
	return out
}

func (w *world) grant(s *simulated, op oracle.Op) *simHold {
	w.token += 1 + uint64(w.rng.IntN(3))
	if w.broken(tokenReset, 10) && w.token > 12 {
		w.token -= 11
	}
	valid := simTimeout
	if w.fault == earlyExpiry {
		valid /= 3
	}
	h := &simHold{token: w.token, owner: op.Owner, timeout: simTimeout, terms: op.Terms, kept: w.now + op.Terms.AtLeast}
	h.deadline = max(w.now+valid, h.kept)
	for slot := 0; !op.Terms.Shared && len(h.slots) < max(1, op.Terms.Weight); slot++ {
		taken := slices.ContainsFunc(s.held, func(other *simHold) bool { return slices.Contains(other.slots, slot) })
		if !taken || w.fault == sameSlot {
			h.slots = append(h.slots, slot)
		}
	}
	s.before = s.first()
	s.held = append(s.held, h)
	w.watch(s, h)
	return h
}

// watch reclaims a lock at its deadline if that admits a waiter.
func (w *world) watch(s *simulated, h *simHold) {
	w.at(h.deadline-w.now, func() { w.reclaimExpired(s) })
	if w.broken(forgotten, 10) {
		w.at(w.upTo(100), func() { w.free(s, h) })
	}
}

func (w *world) reclaimExpired(s *simulated) {
	if len(s.queue) > 0 {
		for _, h := range w.blockers(s, sema.Terms{}) {
			w.free(s, h)
		}
	}
}

// free ends a lock, unless it has already ended, and serves the queue.
func (w *world) free(s *simulated, h *simHold) {
	if i := slices.Index(s.held, h); i >= 0 {
		s.before = h
		s.held = slices.Delete(s.held, i, i+1)
		w.serve(s)
	}
}

// serve grants locks to waiters in queue order while they fit.
func (w *world) serve(s *simulated) {
	for len(s.queue) > 0 {
		at := 0
		if w.fault == lastFirst {
			at = len(s.queue) - 1
		}
		next := s.queue[at]
		if !simFit(w.ops[next.op].Terms, s.held) {
			w.at(0, func() { w.reclaimExpired(s) })
			return
		}
		s.queue = slices.Delete(s.queue, at, at+1)
		next.notify(w.grant(s, w.ops[next.op]))
	}
}

func (w *world) get(s *simulated, old bool) (sema.Info, error) {
	h := s.first()
	if old {
		h = s.before
	}
	if h == nil {
		return sema.Info{}, sema.ErrNotFound
	}
	return describe(sema.OwnedBySomeoneElse, "", h), nil
}

// simEvent is an event. Events at the same time happen in the order in which they were added.
type simEvent struct {
	at  time.Duration
	seq uint64
	do  func()
}

type events []simEvent

func (e events) Len() int { return len(e) }
func (e events) Less(i, j int) bool {
	if e[i].at != e[j].at {
		return e[i].at < e[j].at
	}
	return e[i].seq < e[j].seq
}
func (e events) Swap(i, j int) { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)   { *e = append(*e, x.(simEvent)) }
func (e *events) Pop() any {
	old := *e
	last := old[len(old)-1]
	*e = old[:len(old)-1]
	return last
}
