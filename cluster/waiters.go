package cluster

import (
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/transport"
)

// waiters tracks the connections of queued clients. Their tickets are in the log, but only the leader can tell whether
// they are connected. A disconnected client can resume with the same attempt for a while. After that, the leader
// cancels its ticket, or revokes the lock that it was granted in the meantime.
//
// A grant that may have reached its client must never be revoked. The leader therefore removes a waiter from byAttempt
// before it sends the grant, and revokes only the grants of waiters that remain. The revocation is queued while mu is
// held, and a retry registers while mu is held, so an earlier retry prevents the revocation and a later one is applied
// after it. The state machine also refuses to revoke a lock that was renewed or whose attempt was retried.
type waiters struct {
	linger     time.Duration
	forwarders forwarders // guarded by mu

	mu        sync.Mutex
	byAttempt map[sema.Attempt]*waiter
	// watchedLines has the lines in which somebody wants to know places, and how many callers do.
	watchedLines map[string]int
	// gone has the attempts whose clients will not come back, and lingering those whose clients may. Both are in the
	// order in which their time is up. An entry is skipped if its client came back, or has left again since.
	gone, lingering []departure
	// After an election, clients in line have until graceEnds to call the new leader. Then the attempts of all others
	// are cancelled. Until that is done, seen has the attempts whose clients have come, and unclaimedGrants the holds
	// that were granted to others. Afterwards seen is nil.
	graceEnds       time.Time
	seen            map[sema.Attempt]bool
	unclaimedGrants map[sema.Attempt]sema.Info
	lastChecked     uint64 // the number of the last ticket that was checked after graceEnds
}

// attemptID returns the part of an attempt that identifies it.
func attemptID(a sema.Attempt) sema.Attempt { return sema.Attempt{Client: a.Client, Seq: a.Seq} }

// waiter is an attempt for which a call waits, or did a moment ago.
type waiter struct {
	name    string
	call    *waitCall // nil: no call waits
	leftAt  time.Time // when the call ended, if none waits
	pending int       // how many acquires of the attempt are on their way through the log
	ticket  bool      // it may have a place in line
	granted uint64    // the token of a hold that was granted, if the client may not know of it yet; 0: none
}

type departure struct {
	id     sema.Attempt
	leftAt time.Time // as in the waiter: if that differs, the client was back since
	dueAt  time.Time // when the client must have come back
}

// waitCall is a call that waits for one answer, with a goroutine or without, see [backend.StartWait].
type waitCall struct {
	id           sema.Attempt
	wantsPlaces  bool            // its caller wants to know its place in line
	position     int             // the last place that its caller was told
	answer       chan waitAnswer // has room for the one answer
	places       chan sema.Place // has room for the latest place
	forwarder    string          // the member that forwarded the call; empty if the client called this node
	arrived      time.Time       // when a forwarded call was registered
	disconnected bool            // the call was ended because its forwarder is silent

	started    *transport.Started // the call to answer; nil: a goroutine waits for the channels above
	queued     *proposal          // its acquire, while that is on its way
	inLine     bool               // it has a ticket, and no answer
	callerGone error              // why its caller has given up, if that happened while the acquire was on its way
}

// errSuperseded ends a call when another call waits for the same attempt.
var errSuperseded = errors.New("superseded by another request for the same attempt")

type waitAnswer struct {
	info sema.Info
	err  error
}

// answerWith answers the call, unless it was answered before. For a call without a goroutine waiters.mu is held, and
// it does nothing until the acquire is decided.
func (c *waitCall) answerWith(a waitAnswer) {
	if c.started != nil {
		if c.inLine {
			c.inLine = false
			c.started.Info, c.started.Err = a.info, a.err
			c.started.By.Answered()
		}
		return
	}
	select {
	case c.answer <- a:
	default:
	}
}

// tellPlace tells the call its place. waiters.mu is held.
func (c *waitCall) tellPlace(p sema.Place) {
	if c.started != nil {
		if by, ok := c.started.By.(transport.PlaceAsker); ok {
			by.Placed(p)
		}
		return
	}
	select {
	case <-c.places: // only the latest place matters
	default:
	}
	c.places <- p
}

func newWaiters(linger, grace time.Duration) *waiters {
	return &waiters{linger: linger, byAttempt: map[sema.Attempt]*waiter{}, watchedLines: map[string]int{}, graceEnds: time.Now().Add(grace),
		seen: map[sema.Attempt]bool{}, unclaimedGrants: map[sema.Attempt]sema.Info{}}
}

// add registers a call before its acquire is proposed. The caller must pass the result to acquireDecided. An earlier
// call for the same attempt is ended, because its client has abandoned it.
func (ws *waiters) add(name string, a sema.Attempt, positions bool, forwarder string) (*waitCall, error) {
	call := &waitCall{id: attemptID(a), wantsPlaces: positions, forwarder: forwarder, answer: make(chan waitAnswer, 1)}
	if positions {
		call.places = make(chan sema.Place, 1)
	}
	if err := ws.register(name, call); err != nil {
		return nil, err
	}
	return call, nil
}

// register is add for an existing waitCall.
func (ws *waiters) register(name string, call *waitCall) error {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w := ws.byAttempt[call.id]
	switch {
	case w == nil:
		w = &waiter{name: name}
		ws.byAttempt[call.id] = w
	case w.name != name:
		return &sema.InvalidError{Field: "name", Value: name, Limit: "the name that this attempt is waiting for"}
	case w.call != nil:
		ws.detach(w).answerWith(waitAnswer{err: &sema.OutcomeUnknownError{Cause: errSuperseded}})
	}
	if grant, ok := ws.unclaimedGrants[call.id]; ok {
		w.granted = grant.Token
		delete(ws.unclaimedGrants, call.id)
	}
	if ws.seen != nil {
		ws.seen[call.id] = true
	}
	w.call = call
	w.pending++
	ws.forwarders.add(call)
	if call.wantsPlaces {
		ws.watchedLines[name]++
	}
	return nil
}

// detach removes the call from a waiter and returns it. ws.mu is held.
func (ws *waiters) detach(w *waiter) *waitCall {
	call := w.call
	w.call = nil
	ws.forwarders.remove(call)
	if call.wantsPlaces {
		if ws.watchedLines[w.name]--; ws.watchedLines[w.name] == 0 {
			delete(ws.watchedLines, w.name)
		}
	}
	return call
}

// acquireDecided records the state machine's answer to an acquire, before the call gets it.
func (ws *waiters) acquireDecided(id sema.Attempt, r fsm.Result, err error) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w := ws.byAttempt[id]
	if w == nil {
		return
	}
	w.pending--
	switch {
	case err != nil: // nothing was granted here; but after an election the attempt may have a ticket from before
		w.ticket = w.ticket || ws.seen != nil
	case errors.Is(r.Err, sema.ErrAttemptFinished): // the client no longer wants an answer, but may still have a ticket
		w.ticket = true
	case r.Ticket != 0:
		w.ticket = true
	case r.Info.Status == sema.Acquired:
		w.granted = r.Info.Token
	}
}

// granted sends a grant to the call that waits for it, unless the waiter is disconnected.
func (ws *waiters) granted(g *fsm.Grant) {
	id := attemptID(g.Attempt)
	ws.mu.Lock()
	defer ws.mu.Unlock()
	switch w := ws.byAttempt[id]; {
	case w != nil:
		w.granted, w.ticket = g.Info.Token, false
		call := w.call
		if call == nil || ws.disconnectIfSilent(call) {
			return
		}
		if call.inLine { // the grant is its answer, so nothing is left to keep track of
			ws.detach(w)
			delete(ws.byAttempt, id)
		}
		call.answerWith(waitAnswer{info: g.Info})
	case ws.seen != nil && !ws.seen[id]:
		ws.unclaimedGrants[id] = g.Info
	}
}

// finish is called before a call sends its result, and stops tracking the attempt. If finish returns an error, the
// call must return that error instead, because its client may be gone: another call has taken over the attempt, or the
// forwarding member is silent.
func (ws *waiters) finish(call *waitCall) error {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if !ws.isCurrent(call) || ws.disconnectIfSilent(call) {
		if call.disconnected {
			return &sema.OutcomeUnknownError{Cause: errSilentForwarder}
		}
		return &sema.OutcomeUnknownError{Cause: errSuperseded}
	}
	ws.detach(ws.byAttempt[call.id])
	delete(ws.byAttempt, call.id)
	return nil
}

// forget removes a call that asked for something invalid, as if it had never come.
func (ws *waiters) forget(call *waitCall) {
	_ = ws.finish(call) // the call returns its own error
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.seen != nil {
		delete(ws.seen, call.id)
	}
}

// leave is called when a call ends without an answer. Its client may come back with the same attempt for a while,
// unless it is known not to (forGood). After that the ticket is cancelled, or the hold released.
func (ws *waiters) leave(call *waitCall, forGood bool) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.leaveLocked(call, forGood)
}

// leaveLocked is leave while ws.mu is held.
func (ws *waiters) leaveLocked(call *waitCall, forGood bool) {
	w := ws.byAttempt[call.id]
	if w == nil || w.call != call {
		return // another call has taken over the attempt
	}
	ws.detach(w)
	if w.pending == 0 && !w.ticket && w.granted == 0 { // it has neither a ticket nor a hold
		delete(ws.byAttempt, call.id)
		return
	}
	ws.depart(call.id, w, forGood)
}

// depart starts the time in which a client may come back, which is zero if it left for good. ws.mu is held.
func (ws *waiters) depart(id sema.Attempt, w *waiter, forGood bool) {
	w.leftAt = time.Now()
	d := departure{id: id, leftAt: w.leftAt, dueAt: w.leftAt}
	if forGood {
		ws.gone = append(ws.gone, d)
		return
	}
	d.dueAt = d.dueAt.Add(ws.linger)
	ws.lingering = append(ws.lingering, d)
}

// cancelled ends a call whose attempt was cancelled by its own client.
func (ws *waiters) cancelled(a sema.Attempt) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w := ws.byAttempt[attemptID(a)]
	if w == nil {
		return
	}
	delete(ws.byAttempt, attemptID(a))
	if w.call != nil {
		ws.detach(w).answerWith(waitAnswer{err: sema.ErrAttemptFinished})
	}
}

// setPosition records the place that a call's client was told.
func (ws *waiters) setPosition(call *waitCall, position int) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	call.position = position
}

// copyWatchedLines returns the lines in which somebody wants to know places, and how many callers do.
func (ws *waiters) copyWatchedLines() map[string]int {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	return maps.Clone(ws.watchedLines)
}

// tellPlaces tells callers in these places of a line where they stand, if they want to know and it has changed. It
// returns how many want to know.
func (ws *waiters) tellPlaces(holder sema.Info, places []fsm.Place) (watching int) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, p := range places {
		w := ws.byAttempt[attemptID(p.Attempt)]
		if w == nil || w.call == nil || !w.call.wantsPlaces {
			continue
		}
		watching++
		if w.call.position == p.Position || w.call.queued != nil { // while its acquire is on its way, the answer to that tells the place
			continue
		}
		w.call.position = p.Position
		w.call.tellPlace(sema.Place{Position: p.Position, Holder: holder})
	}
	return watching
}
