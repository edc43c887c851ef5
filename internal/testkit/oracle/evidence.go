package oracle

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/semanode/sema"
)

// evidence is a history, indexed for the checks.
type evidence struct {
	history    History
	limits     Limits
	answered   int      // ops without an error
	flaws      []string // errors in the recording itself
	acquires   map[requester]*Op
	semaphores []*semaphore     // by name, ascending
	ops        map[int]*Op      // by ID
	log        *replayedLog     // nil without a journal, or if it cannot be replayed
	logErr     error            // why the journal cannot be replayed
	seen       map[uint64]*Op   // by token: the first response that described the lock
	described  map[uint64][]*Op // by token: one response for each request to which the lock was attributed

	overHTTP   []*httpCall             // nil if log is nil
	leaderless map[string]reachability // Timing.Leaderless, by node
}

// semaphore has everything in the history about one name.
type semaphore struct {
	name    string
	ops     []*Op    // in the order in which they began
	holds   []*Hold  // likewise
	tokens  []*grant // ascending
	byToken map[uint64]*grant
}

// grant is what the history shows about one lock.
type grant struct {
	token        uint64
	owner        string
	by           *Op  // the acquire that was granted it, nil if none was recorded
	acknowledged bool // by returned this token
	timeout      time.Duration
	kept         time.Duration // end of the minimum hold time; see [grant.setKept]
	// expiry is the earliest time at which the lock can expire. extendedBy is the op from whose start
	// that is counted, or nil if it is the deadline of a lock handle.
	expiry     time.Duration
	extendedBy *Op
	// releases are the calls that released the lock, or may have.
	releases []*Op
	// unlockedAt is when the client began to unlock its handle, negative if it never did.
	unlockedAt time.Duration
}

func newEvidence(h History, j Journal, l Limits) *evidence {
	e := &evidence{history: h, limits: l, acquires: map[requester]*Op{}, ops: map[int]*Op{},
		seen: map[uint64]*Op{}, described: map[uint64][]*Op{}}
	if j != nil {
		e.log, e.logErr = replay(j, l)
	}
	byName := map[string]*semaphore{}
	of := func(name string) *semaphore {
		s := byName[name]
		if s == nil {
			s = &semaphore{name: name, byToken: map[uint64]*grant{}}
			byName[name] = s
		}
		return s
	}
	multi := findMultiLocks(h.Ops)
	calls := make([]*Op, 0, len(h.Ops))
	for i := range h.Ops {
		e.add(&h.Ops[i])
		for _, op := range multi.split(&h.Ops[i]) {
			e.indexRequest(op)
			of(op.Name).ops = append(of(op.Name).ops, op)
			calls = append(calls, op)
		}
	}
	for _, op := range calls {
		e.indexResponse(op)
	}
	for i := range h.Holds {
		for _, hold := range multi.splitHold(&h.Holds[i]) {
			of(hold.Name).holds = append(of(hold.Name).holds, hold)
		}
	}
	e.semaphores = slices.SortedFunc(maps.Values(byName), func(a, b *semaphore) int { return cmp.Compare(a.name, b.name) })
	for _, s := range e.semaphores {
		slices.SortStableFunc(s.ops, byStart)
		e.findGrants(s)
	}
	if e.log != nil {
		e.overHTTP = e.httpCalls()
	}
	if l.Timing != nil {
		e.leaderless = map[string]reachability{}
		for node, periods := range l.Timing.Leaderless {
			e.leaderless[node] = byMachine(periods)
		}
	}
	return e
}

func (e *evidence) add(op *Op) {
	if e.ops[op.ID] != nil {
		e.flaws = append(e.flaws, fmt.Sprintf("two calls have the ID %d", op.ID))
	}
	e.ops[op.ID] = op
	if op.Outcome == OK {
		e.answered++
	}
}

// indexRequest records an acquire of one name.
func (e *evidence) indexRequest(op *Op) {
	if op.acquires() {
		by := requester{op.Name, op.Owner}
		if other := e.acquires[by]; other != nil {
			e.flaws = append(e.flaws, fmt.Sprintf("calls %d and %d acquire %q with the same owner %q, "+
				"so their locks cannot be distinguished",
				other.ID, op.ID, op.Name, op.Owner))
		}
		e.acquires[by] = op
	}
}

// indexResponse records the lock that a response describes. All requests must have been indexed.
func (e *evidence) indexResponse(op *Op) {
	token := op.shownToken()
	if token == 0 {
		return
	}
	if first := e.seen[token]; first == nil || op.End < first.End {
		e.seen[token] = op
	}
	same := func(other *Op) bool {
		a := e.acquires[requester{op.Name, op.Info.Owner}]
		b := e.acquires[requester{other.Name, op.Info.Owner}]
		sameAcquire := a != nil && b != nil && a.ID == b.ID
		return other.Info.Owner == op.Info.Owner && (other.Name == op.Name || sameAcquire)
	}
	if !slices.ContainsFunc(e.described[token], same) {
		e.described[token] = append(e.described[token], op)
	}
}

// findGrants collects what is known of each hold of a semaphore.
func (e *evidence) findGrants(s *semaphore) {
	for _, op := range s.ops {
		if token := op.acquired(); token != 0 {
			if g := e.grant(s, token, op.Owner); !g.acknowledged {
				g.owner = op.Owner
				g.by = op
				g.acknowledged = true
			}
		} else if token := cmp.Or(op.shownToken(), op.touched()); token != 0 {
			e.grant(s, token, op.Info.Owner)
		}
	}
	for _, h := range s.holds {
		e.grant(s, h.Token, h.Owner)
	}
	if e.log != nil {
		for _, token := range e.log.tokens[s.name] {
			e.grant(s, token, e.log.grants[token].owner)
		}
	}
	s.tokens = slices.SortedFunc(maps.Values(s.byToken), func(a, b *grant) int { return cmp.Compare(a.token, b.token) })
	for _, g := range s.tokens {
		if g.by != nil {
			g.timeout = cmp.Or(g.by.Timeout, g.by.Info.Timeout)
			g.extend(g.by.Start, g.by)
			g.setKept()
			g.expiry = max(g.expiry, g.kept)
		}
	}
	for _, op := range s.ops {
		if g := s.byToken[op.touched()]; g != nil && g.by != nil {
			g.extend(op.Start, op)
		}
		if op.Kind == Release || op.Kind == Force {
			s.addRelease(op)
		}
	}
	for _, h := range s.holds {
		g := s.byToken[h.Token]
		if h.Deadline > g.expiry {
			g.expiry = h.Deadline
			g.extendedBy = nil
		}
		if !h.Lost && (g.unlockedAt < 0 || h.Until < g.unlockedAt) {
			g.unlockedAt = h.Until
		}
	}
}

// addRelease adds the op to the releases of each hold that it may have ended.
func (s *semaphore) addRelease(op *Op) {
	among := s.tokens
	if g := s.byToken[op.Token]; g != nil {
		among = []*grant{g}
	}
	for _, g := range among {
		if op.mayEnd(g) {
			g.releases = append(g.releases, op)
		}
	}
}

// grant returns the grant with this token, which it creates if there is none. The owner is the first one that was seen
// with it.
func (e *evidence) grant(s *semaphore, token uint64, owner string) *grant {
	g := s.byToken[token]
	if g == nil {
		g = &grant{token: token, unlockedAt: -1}
		s.byToken[token] = g
	}
	if g.owner == "" && owner != "" {
		g.owner = owner
		g.by = e.acquires[requester{s.name, owner}]
	}
	return g
}

// extend records that the lock was acquired or renewed no earlier than start, so it is valid for its
// TTL from then.
func (g *grant) extend(start time.Duration, op *Op) {
	if until := start + g.timeout - sema.DriftMargin(g.timeout); g.extendedBy == nil || until > g.expiry {
		g.expiry = until
		g.extendedBy = op
	}
}

// mustBeHeld reports whether the contract requires the lock to be held when op ended. A released lock
// cannot be renewed, even during its minimum hold time.
func (g *grant) mustBeHeld(op *Op) bool {
	if op.Kind != Touch && op.End < g.kept && !g.forcedBy(op.End) {
		return true
	}
	unlocked := g.unlockedAt >= 0 && g.unlockedAt <= op.End
	if op.End >= g.expiry || unlocked {
		return false
	}
	return !slices.ContainsFunc(g.releases, func(ender *Op) bool { return !precedes(op, ender) })
}
