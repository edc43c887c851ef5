package fsm

import (
	"time"

	"github.com/semanode/sema"
)

// Limits of a log entry.
const (
	MaxCommands   = 1024    // commands per batch
	maxBatchBytes = 1 << 20 // encoded size of a batch; enough for MaxCommands of the largest commands with one name
)

// MaxWaiting is the maximum length of a semaphore's queue. Replicas must agree on it, so changing
// it requires a new log version.
const MaxWaiting = 100_000

// ClientRetention is the minimum cluster time for which an inactive client is remembered. The
// maximum is twice as long.
const ClientRetention = time.Hour

// Time is cluster time: the nanoseconds for which the cluster has had a leader since it was
// bootstrapped.
type Time int64

// Add returns t+d, or the maximum Time if the sum overflows.
func (t Time) Add(d time.Duration) Time {
	if sum := t + Time(d); sum >= t || d < 0 {
		return sum
	}
	return Time(1<<63 - 1)
}

// Stamp holds the term and timestamps that the leader attaches to a batch.
type Stamp struct {
	Term  uint64 // the leader's Raft term
	Clock Time   // cluster time
	Wall  int64  // wall-clock time in Unix nanoseconds; for display and clock tokens
	// ClockTokens permanently enables clock tokens: before the entry grants anything, the last token rises to Wall in
	// microseconds. It has no effect if they are already enabled.
	ClockTokens bool
}

// Batch is the content of one log entry. A batch without commands advances the clock and acts as a
// barrier.
type Batch struct {
	Stamp
	Commands []Command
}

// Kind is the type of a command. Its values are stored on disk, so new kinds may only be appended.
type Kind uint8

// The command kinds.
const (
	Acquire      Kind = 1  // acquire the semaphore, wait for it, or reclaim the expired hold that the leader saw
	Touch        Kind = 2  // renew the hold with this token
	Release      Kind = 3  // release the hold with this token, or this attempt's hold or ticket
	Expire       Kind = 4  // reclaim the hold with this token if it expired at this deadline
	ForceRelease Kind = 5  // release the hold with this token, regardless of its holder
	Query        Kind = 6  // return the holder
	Cancel       Kind = 7  // undo this attempt's ticket, or its hold with this token if the client was never notified
	Revoke       Kind = 8  // reject renewals of the hold with this token after a grace period
	Swap         Kind = 9  // check several names and, if all are as expected, change their swap locks
	SetLimit     Kind = 10 // set or clear an operator's limit
)

func (k Kind) known() bool { return k >= Acquire && k <= SetLimit }

// Command is one operation on the state. Its Kind determines which fields are used.
type Command struct {
	Kind    Kind
	Name    string
	Owner   string        // Acquire, SetLimit
	Timeout time.Duration // Acquire: the TTL; Revoke: the grace period
	// Token identifies a hold. In an Acquire, Token and Deadline identify the expired hold that the
	// leader saw, and are zero if there is none.
	Token    uint64
	Deadline Time         // Acquire, Expire
	Attempt  sema.Attempt // Acquire, Touch, Release, Cancel, Swap, SetLimit
	// Wait makes an Acquire that cannot be granted join the queue. Such an Acquire requires an
	// Attempt and ignores Token and Deadline. An Expire with Wait acts for the first waiter: with
	// concurrent holders, it reclaims all expired holds that block that waiter, or none if the
	// waiter would remain blocked.
	Wait bool
	// MinLevel, if not zero, is the feature level of a [Mark]. It is at least LevelFences.
	MinLevel uint8
	// Account, if not nil, is the account that an Acquire or Swap is charged to. If a quota is exceeded,
	// the result is a [sema.LimitError] and no outcome is recorded for the attempt.
	Account *Account
	// Terms holds the lock options of an Acquire. It is nil for a plain exclusive lock.
	Terms *sema.Terms
	// Swap holds the arguments of a Swap, and is nil for other kinds.
	Swap *SwapArgs
	// Limit holds the arguments of a SetLimit, and is nil for other kinds.
	Limit *LimitArgs
}

// Result is the result of one command.
type Result struct {
	// Info is the response to Acquire, Touch, Query and Revoke. If a multi-lock is not granted, it
	// describes the name that blocks it. For ForceRelease and Expire it describes
	// the hold that ended. Release sets Ended instead.
	Info sema.Info
	// Err is nil or one of the errors of package sema.
	Err error
	// Deadline is the deadline of the hold that was granted, renewed or queried, or that blocks a
	// ticket.
	Deadline Time
	// Ended is the token of the hold that this command ended, or zero.
	Ended uint64
	// Held is how long the ended hold lasted, by the wall-clock times in the log.
	Held time.Duration
	// New reports whether this command granted the Acquire its hold. It is false for a retry that
	// returns an existing hold.
	New bool
	// Granted is the hold that this command granted to the first waiter, or nil.
	Granted *Grant
	// More lists additional effects if the command ended or granted several holds, or moved the queue of a
	// multi-lock. Deferred work
	// that an entry performs before its first command (see [Machine.Unserved]) is reported with
	// that command.
	More *Effects
	// Finished is true if the hold was released before its minimum hold time elapsed. The hold
	// lasts until Deadline or, if Ended is set, has just ended.
	Finished bool
	// Stopped is not 0 if the ended hold had been revoked or had reached its maximum hold time.
	Stopped sema.CutoffReason
	// Ticket is the number of the ticket that a waiting Acquire has or that a Cancel removed, or
	// zero. For a waiting Acquire, Info describes the hold that blocks it.
	Ticket uint64
	// Swap is the response to a Swap if Err is nil. More lists the holds that the command ended.
	Swap *SwapResult
	// Limit is the response to a SetLimit if Err is nil. More lists the resulting grants.
	Limit *sema.LimitChange
}

// Effects is a list of effects. It is held by pointer so that [Result] is comparable. A nil
// *Effects is empty.
type Effects struct{ list []Effect }

// newEffects returns a list of the given effects, or nil if there are none.
func newEffects(list ...Effect) *Effects {
	if len(list) == 0 {
		return nil
	}
	return &Effects{list}
}

// All returns the effects in order.
func (e *Effects) All() []Effect {
	if e == nil {
		return nil
	}
	return e.list
}

// Effect is a hold that ended, the resulting grant, or both. It can also be a name that has
// waiters.
type Effect struct {
	Ended uint64        // as in [Result]
	Held  time.Duration // as in [Result]
	// Finished is true if the hold had already been released.
	Finished bool
	// Released is true if a Swap released or replaced the hold.
	Released bool
	Stopped  sema.CutoffReason // as in [Result]
	Granted  *Grant
	// Blocked, if its Name is set, is a name that has waiters because a multi-lock joined its queue or was
	// granted it, or whose deadline a Swap changed. Unless Beside is set, it describes the only holder.
	Blocked Deadline
}

// Grant describes a hold that was granted to a waiter.
type Grant struct {
	Attempt  sema.Attempt // Client and Seq only
	Info     sema.Info    // with Status Acquired
	Deadline Time
	Waited   time.Duration // time in the queue, by the wall-clock times in the log
}
