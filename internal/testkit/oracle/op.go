package oracle

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/semanode/sema"
)

// Kind is the operation that a client requested.
type Kind uint8

// The kinds of calls.
const (
	Acquire    Kind = iota + 1 // an acquire that does not wait
	Wait                       // an acquire that waits in the queue
	Touch                      // renews the lock Op.Token
	Release                    // releases the lock Op.Token or, if that is zero, any lock that the client has requested on the name
	Get                        // reads the holder, linearizably
	Stale                      // reads the holder from a node's local state, which may be out of date
	Force                      // force-releases the lock Op.Token
	Revoke                     // revokes the lock Op.Token
	SetLimit                   // limits the name to Op.Permits
	ClearLimit                 // removes the name's limit
)

var kindTexts = [...]string{Acquire: "acquire", Wait: "wait", Touch: "touch", Release: "release",
	Get: "get", Stale: "stale get", Force: "forced release", Revoke: "revoke", SetLimit: "limit", ClearLimit: "clear limit"}

// String returns the name of the kind.
func (k Kind) String() string {
	if k < Acquire || k > ClearLimit {
		return fmt.Sprintf("Kind(%d)", uint8(k))
	}
	return kindTexts[k]
}

// Outcome is what is known about the effect of a call.
type Outcome uint8

// The outcomes of a call.
const (
	Pending Outcome = iota // has not returned; it may take effect at any time
	OK                     // returned without an error
	Failed                 // rejected or not executed; it has no effect after it returned
	Unknown                // the response was lost; it may take effect at any later time
)

var outcomeTexts = [...]string{Pending: "pending", OK: "ok", Failed: "failed", Unknown: "outcome unknown"}

// String returns the name of the outcome.
func (o Outcome) String() string {
	if o > Unknown {
		return fmt.Sprintf("Outcome(%d)", uint8(o))
	}
	return outcomeTexts[o]
}

// Class is what an error implies about the semaphore.
type Class uint8

// The classes of errors.
const (
	NoError     Class = iota
	NotHeld           // the lock does not exist, or no longer exists
	NotFound          // the semaphore is free
	HeldByOther       // another client holds it; the details may be out of date
	Other             // implies nothing about the semaphore
	CutOff            // renewals of the lock have ended, but its lease continues
)

// Classify interprets an error from a [sema.Service]. It returns whether the call took effect, and
// what the error implies about the semaphore. [sema.ErrLost], which Unlock can return, has class
// NotHeld.
func Classify(err error) (Outcome, Class) {
	switch {
	case err == nil:
		return OK, NoError
	case errors.Is(err, sema.ErrOutcomeUnknown):
		return Unknown, Other
	case errors.As(err, new(*sema.CutoffError)):
		return Failed, CutOff
	case errors.Is(err, sema.ErrNotHeld), errors.Is(err, sema.ErrLost):
		return Failed, NotHeld
	case errors.Is(err, sema.ErrNotFound):
		return Failed, NotFound
	case errors.Is(err, sema.ErrHeld):
		return Failed, HeldByOther
	}
	return Failed, Other
}

// Op is one client call, from just before the request was sent until the response arrived. Times
// are offsets from the start of the history.
type Op struct {
	ID     int
	Client string
	Kind   Kind
	Name   string
	// Owner is the owner of an Acquire, a Wait or a SetLimit. It must be unique to the call, so that its lock or
	// limit can be recognized in other responses even if its own response was lost.
	Owner   string
	Timeout time.Duration // Acquire, Wait
	Terms   sema.Terms    // Acquire, Wait; in a Release without a token, those of the multi-lock
	Token   uint64        // in the request: Touch, Release, Force, Revoke
	Grace   time.Duration // Revoke
	Permits int           // SetLimit
	// Patience is the time until the call's deadline, or zero if unknown. While the cluster is healthy,
	// a call must not fail sooner.
	Patience time.Duration
	Protocol Protocol

	Start, End time.Duration // End is ignored while the op is Pending
	// StartSeq and EndSeq number the starts and ends of all ops in the order in which they happened,
	// starting at 1. In a handwritten history they may be zero, which means that events with the same
	// time may have happened in either order.
	StartSeq, EndSeq uint64

	Outcome Outcome
	Class   Class     // of the error, if there was one
	Err     string    // the error's text
	Info    sema.Info // from the response
	Places  []Told    // the queue positions reported to a Wait

	whole *Op // the recorded call, if this op is its effect on one name of a multi-lock
}

// original returns the call as it was recorded.
func (o *Op) original() *Op { return cmp.Or(o.whole, o) }

// multi reports whether the request lists several names.
func (o *Op) multi() bool { return o.Terms.Also != (sema.Parts{}) }

// Told is a queue position that was reported to a client.
type Told struct {
	At       time.Duration
	Seq      uint64 // like Op.StartSeq
	Position int
}

// acquires reports whether the op can be granted a hold.
func (o *Op) acquires() bool { return o.Kind == Acquire || o.Kind == Wait }

// acquired returns the token that the op was granted, or zero.
func (o *Op) acquired() uint64 {
	if !o.acquires() || o.Outcome != OK || o.Info.Status != sema.Acquired {
		return 0
	}
	return o.Info.Token
}

// touched returns the token of the lock that the op renewed, or zero.
func (o *Op) touched() uint64 {
	if o.Kind != Touch || o.Outcome != OK {
		return 0
	}
	return cmp.Or(o.Info.Token, o.Token)
}

// mayEnd reports whether the op is a release that may have ended this lock.
func (o *Op) mayEnd(g *grant) bool {
	switch {
	case o.Kind != Release && o.Kind != Force:
		return false
	case o.Kind == Release && o.Token == 0:
		// The client chooses the locks before the call returns. A request that arrives later still applies only to those.
		return g.by != nil && g.by.Client == o.Client && !precedes(o, g.by) && o.mayAffect(g)
	}
	return o.Token == g.token && o.mayAffect(g)
}

// mayAffect reports whether a release or revocation that applies to this lock may have changed it. A call that
// returned "not held" or "not found" counts, because an earlier try of the same call may have succeeded.
func (o *Op) mayAffect(g *grant) bool {
	rejected := o.Outcome == Failed && o.Class != NotHeld && o.Class != NotFound
	tooEarly := o.final() && g.by != nil && precedes(o, g.by)
	return !rejected && !tooEarly
}

// final reports whether the op can have no effect after its end.
func (o *Op) final() bool { return o.Outcome == OK || o.Outcome == Failed }

// shownToken returns the token of the lock that the response describes, whatever its status, or zero.
func (o *Op) shownToken() uint64 {
	if !o.final() {
		return 0
	}
	return o.Info.Token
}

// byStart orders ops by when they began.
func byStart(a, b *Op) int {
	return cmp.Or(cmp.Compare(a.StartSeq, b.StartSeq), cmp.Compare(a.Start, b.Start))
}

// precedes reports whether a had certainly ended when b began.
func precedes(a, b *Op) bool {
	return a.Outcome != Pending && before(a.End, a.EndSeq, b.Start, b.StartSeq)
}

// before reports whether one moment was before another. It compares their numbers if both have one,
// and otherwise their times. Without numbers, moments of the same time have no order.
func before(at time.Duration, seq uint64, than time.Duration, thanSeq uint64) bool {
	if seq != 0 && thanSeq != 0 {
		return seq < thanSeq
	}
	return at < than
}

// Hold is the period during which a client had a self-renewing lock handle, and so believed that it
// held the lock.
type Hold struct {
	Op     int // the op that acquired it
	Client string
	Name   string
	Owner  string
	Token  uint64
	From   time.Duration // when the client got the handle
	// Until is when the client began to unlock or the handle's context was canceled, whichever came
	// first. After a signal that sets Stopped, it is when the client's work ended.
	Until time.Duration
	// Lost means that the context was canceled because the lock was gone or its deadline had passed.
	Lost bool
	// Deadline is the handle's last known local deadline, or zero if unknown. The context of a lost
	// lock is canceled WindDown before the deadline.
	Deadline, WindDown time.Duration
	// Stopped is set if the context was canceled at StoppedAt, before the deadline, because of a revocation
	// or the maximum hold time. The client may then continue to work until its deadline.
	Stopped   sema.CutoffReason
	StoppedAt time.Duration
}

// workedUntil returns when the client was signaled or began to unlock.
func (h *Hold) workedUntil() time.Duration {
	if h.Stopped != 0 {
		return h.StoppedAt
	}
	return h.Until
}

// History is what the clients observed. It must not be modified once it is checked.
type History struct {
	Ops   []Op   // in the order in which they began
	Holds []Hold // likewise
	// Requests lists the HTTP requests of the ops that were made over HTTP, in the order in which they ended.
	Requests []Request
}
