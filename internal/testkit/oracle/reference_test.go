package oracle_test

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/oracle"
	"github.com/semanode/sema/internal/testutil"
)

// This file implements the model from the package documentation literally, for Porcupine: every
// response is a step, and every lock has an end that may come at any time after its earliest end. It is
// too slow for more than a few calls.

// refState has two bit sets of tokens: the locks that are held, and those that are not yet finished.
type refState struct{ held, working, highest uint64 }

func bit(token uint64) uint64 { return 1 << token }

func (s refState) holds(token uint64) bool { return token != 0 && s.held&bit(token) != 0 }
func (s refState) works(token uint64) bool { return token != 0 && s.working&bit(token) != 0 }

// refStep changes the state, or reports that it is impossible.
type refStep func(refState) (refState, bool)

var refModel = porcupine.Model{
	Init: func() any { return refState{} },
	Step: func(s, input, _ any) (bool, any) {
		next, ok := input.(refStep)(s.(refState))
		return ok, next
	},
}

func refFinish(token uint64) refStep {
	return func(s refState) (refState, bool) {
		s.working &^= bit(token)
		return s, true
	}
}

func refEnd(token uint64) refStep {
	return func(s refState) (refState, bool) {
		s.held &^= bit(token)
		s.working &^= bit(token)
		return s, true
	}
}

func (r *reference) grant(token uint64, t sema.Terms) refStep {
	return func(s refState) (refState, bool) {
		return refState{s.held | bit(token), s.working | bit(token), token}, token > s.highest && r.fits(s, t)
	}
}

// fits reports whether a request with options t fits.
func (r *reference) fits(s refState, t sema.Terms) bool {
	var holders []*simHold
	for token, terms := range r.terms {
		if s.holds(token) {
			holders = append(holders, &simHold{terms: terms})
		}
	}
	return simFit(t, holders)
}

func refWhile(holds func(refState) bool) refStep {
	return func(s refState) (refState, bool) { return s, holds(s) }
}

// reference checks the history of one semaphore. Events at the same time have no order.
type reference struct {
	h     oracle.History
	steps []porcupine.Operation
	terms map[uint64]sema.Terms // by token
}

func (r *reference) add(from, to time.Duration, do refStep) {
	r.steps = append(r.steps, porcupine.Operation{Input: do, Call: int64(from), Return: int64(to)})
}

const forever = time.Duration(math.MaxInt64)

func (r *reference) decide() bool {
	r.terms = map[uint64]sema.Terms{}
	for _, op := range r.h.Ops {
		if _, known := r.terms[op.Info.Token]; op.Info.Token != 0 && !known {
			r.addHold(op.Info.Token, op.Info.Owner)
		}
	}
	for _, op := range r.h.Ops {
		r.addResponse(op)
	}
	return porcupine.CheckOperations(refModel, r.steps)
}

// addHold adds the steps for the grant of a token and for its end.
func (r *reference) addHold(token uint64, owner string) {
	by := r.h.Ops[slices.IndexFunc(r.h.Ops, func(op oracle.Op) bool { return op.Owner == owner })]
	reported := by.Outcome == oracle.OK && by.Info.Status == sema.Acquired && by.Info.Token == token
	grantBy := forever
	endBy := forever
	switch by.Outcome {
	case oracle.OK, oracle.Failed:
		if grantBy = by.End; !reported {
			endBy = by.End
		}
	}
	r.terms[token] = by.Terms
	r.add(by.Start, grantBy, r.grant(token, by.Terms))
	from := by.Start
	kept := by.Start
	if reported {
		from = r.expiry(token, by)
		for _, op := range r.h.Ops {
			if refReleases(op, token, by) {
				from = min(from, op.Start)
			}
		}
		for _, hold := range r.h.Holds {
			if hold.Token == token && !hold.Lost {
				from = min(from, hold.Until)
			}
		}
		kept = max(from, r.kept(token, by))
	}
	if max(from, kept) > endBy {
		r.add(0, 0, refWhile(func(refState) bool { return false }))
	}
	r.add(from, endBy, refFinish(token))
	r.add(max(from, kept), endBy, refEnd(token))
	if endBy != forever { // the lock must have ended by then
		r.add(by.Start, endBy, refWhile(func(s refState) bool { return !s.holds(token) && s.highest >= token }))
	}
}

// refReleases reports whether op may release the lock that the acquire by was granted.
func refReleases(op oracle.Op, token uint64, by oracle.Op) bool {
	otherKind := op.Kind != oracle.Release && op.Kind != oracle.Force
	rejected := op.Outcome == oracle.Failed && op.Class == oracle.Other
	if otherKind || rejected {
		return false
	}
	returnedFirst := op.Outcome != oracle.Pending && op.End < by.Start
	if op.Token == 0 {
		return op.Client == by.Client && !returnedFirst
	}
	return op.Token == token && (!returnedFirst || op.Outcome == oracle.Unknown)
}

// kept returns the end of the lock's minimum hold time, or the start of an earlier forced release.
func (r *reference) kept(token uint64, by oracle.Op) time.Duration {
	if by.Terms.AtLeast == 0 {
		return 0
	}
	at := by.Start + by.Terms.AtLeast - sema.DriftMargin(by.Terms.AtLeast)
	for _, op := range r.h.Ops {
		if op.Kind == oracle.Force && refReleases(op, token, by) {
			at = min(at, op.Start)
		}
	}
	return at
}

// expiry returns the earliest time at which a lock can expire.
func (r *reference) expiry(token uint64, by oracle.Op) time.Duration {
	valid := by.Timeout - sema.DriftMargin(by.Timeout)
	at := by.Start + max(valid, by.Terms.AtLeast-sema.DriftMargin(by.Terms.AtLeast))
	for _, op := range r.h.Ops {
		if op.Kind == oracle.Touch && op.Outcome == oracle.OK && op.Token == token {
			at = max(at, op.Start+valid)
		}
	}
	for _, hold := range r.h.Holds {
		if hold.Token == token {
			at = max(at, hold.Deadline)
		}
	}
	return at
}

func (r *reference) addResponse(op oracle.Op) {
	token := op.Info.Token
	is := refWhile(func(s refState) bool {
		keptForMinimum := op.Info.Sharing().Finished && s.holds(token)
		return s.works(token) || keptForMinimum
	})
	roomFor := func(t sema.Terms) refStep { return refWhile(func(s refState) bool { return r.fits(s, t) }) }
	switch {
	case op.Outcome == oracle.Pending || op.Outcome == oracle.Unknown:
	case op.Kind == oracle.Release && op.Token == 0:
	case op.Class == oracle.NotFound && op.Kind != oracle.Stale:
		r.add(op.Start, op.End, roomFor(sema.Terms{}))
	case op.Class == oracle.NotHeld && op.Kind == oracle.Touch:
		r.add(op.Start, op.End, refWhile(func(s refState) bool { return !s.works(op.Token) }))
	case op.Class == oracle.NotHeld:
		r.add(op.Start, op.End, refWhile(func(s refState) bool { return !s.holds(op.Token) }))
	case op.Outcome == oracle.Failed:
	case op.Kind == oracle.Release && r.terms[op.Token].AtLeast > 0:
		r.add(op.Start, op.End, refFinish(op.Token))
	case op.Kind == oracle.Release, op.Kind == oracle.Force:
		r.add(op.Start, op.End, refEnd(op.Token))
	case op.Kind == oracle.Stale:
		r.add(op.Start, op.End, refWhile(func(s refState) bool { return s.highest >= token }))
	case op.Kind == oracle.Get, op.Kind == oracle.Touch, op.Info.Status == sema.OwnedBySomeoneElse:
		r.add(op.Start, op.End, is)
	case op.Info.Status == sema.ReleasedInTheMeanTime:
		r.add(op.Start, op.End, roomFor(op.Terms))
	case op.Info.Status == sema.ForcedReleased:
		by := r.h.Ops[slices.IndexFunc(r.h.Ops, func(by oracle.Op) bool { return by.Owner == op.Info.Owner })]
		from := max(op.Start, r.expiry(token, by))
		if from > op.End {
			r.add(0, 0, refWhile(func(refState) bool { return false }))
		}
		r.add(from, op.End, func(s refState) (refState, bool) {
			next, _ := refEnd(token)(s)
			return next, s.holds(token)
		})
	}
}

// The fast algorithm agrees with the reference model, for both correct and faulty services.
func TestLinearizableAgreesWithPorcupine(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	runs := 2 * *histories
	faults := []fault{"", earlyExpiry, twoHolders, staleGet, tokenReset, ghost, forgotten, wrongRelease, lostRenewal, noMinHoldTime, overtaking}
	broken := 0
	judged := 0
	for seed := range runs {
		w := newWorld(seed, faults[seed%uint64(len(faults))], 4, 1, 14)
		w.unknown = 20
		w.mixed = seed%2 == 1
		h := withoutOrder(w.history())
		if seed%4 != 0 {
			h = shuffled(h, seed)
		}
		if twoGrantsOfOneToken(h) { // the model would treat them as two responses about one grant
			continue
		}
		judged++
		want := (&reference{h: h}).decide()
		got := oracle.Linearizable(h, nil, oracle.Limits{})
		if !want {
			broken++
		}
		if len(got.Undecided) > 0 || (len(got.Violations) == 0) != want {
			for i := range h.Ops {
				t.Log(h.Ops[i].String())
			}
			t.Fatalf("seed %d: the model reports linearizable = %v, but the check reports: %v", seed, want, got)
		}
	}
	t.Logf("of %d histories %d are not linearizable", judged, broken)
	if judged < int(runs)*3/4 || broken < judged/5 || broken > judged*4/5 {
		t.Error("inconclusive: want a mix of linearizable and non-linearizable histories")
	}
}

// shuffled changes the times of some calls, and some responses.
func shuffled(h oracle.History, seed uint64) oracle.History {
	rng := newWorld(seed, "", 0, 0, 0).rng
	ms := func(n int) time.Duration { return time.Duration(rng.IntN(n)) * time.Millisecond }
	for i := range h.Ops {
		op := &h.Ops[i]
		switch rng.IntN(6) {
		case 0:
			op.Start = max(0, op.Start-ms(100))
		case 1:
			op.End += ms(200)
		case 2:
			if op.Kind == oracle.Get && op.Outcome == oracle.OK {
				op.Outcome = oracle.Failed
				op.Class = oracle.NotFound
				op.Info = sema.Info{}
			}
		case 3:
			if op.Kind != oracle.Acquire && op.Kind != oracle.Wait && op.Outcome == oracle.OK {
				op.End += ms(300)
			}
		}
	}
	return h
}

func twoGrantsOfOneToken(h oracle.History) bool {
	seen := map[uint64]bool{}
	for _, op := range h.Ops {
		if (op.Kind == oracle.Acquire || op.Kind == oracle.Wait) && op.Outcome == oracle.OK && op.Info.Status == sema.Acquired {
			if seen[op.Info.Token] {
				return true
			}
			seen[op.Info.Token] = true
		}
	}
	return false
}
