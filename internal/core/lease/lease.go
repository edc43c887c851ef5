// Package lease provides a context that is canceled before a lock can pass to another client, even if
// this process cannot reach the cluster.
//
// The cluster counts a lock's TTL from when it applied the acquire or renewal. A lease counts from just
// before that request was sent, so it always expires first. It uses the clocks of package boottime, and
// a timer cancels its context. A paused process can resume its work before its timers fire, so the
// context's Err and Done methods also read the clocks. A late response never revives a lease.
//
// Timers do not advance while the machine is suspended, and fire late if the clock is slewed. The timer
// therefore fires early, reads the clocks, and is reset for the remaining time. The timer of [New]
// fires frequently. An owner of many leases should instead use [NewWatched], and call Check on each
// lease after a suspension.
package lease

import (
	"context"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/semanode/sema/internal/lib/system/boottime"
)

// A Lease is valid until it expires, is lost or is dropped, and never becomes valid again. It is safe
// for concurrent use.
type Lease struct {
	validFor time.Duration // counted from sent
	maxSleep time.Duration // upper bound for the timer's duration
	ctx      context.Context
	cancel   context.CancelCauseFunc

	mu    sync.Mutex
	sent  boottime.Time
	timer *time.Timer
	cause error // of a loss
	ended bool  // lost or dropped
	lost  bool
	gone  bool          // see MarkGone
	stop  *interruption // nil unless Interrupt was called

	rejection error    // of a renewal since the last extension; see NoteRejection
	observer  Observer // nil once it has been notified
}

// interruption is a scheduled cancellation of a lease's context.
type interruption struct {
	from  boottime.Time
	after time.Duration
	cause error
	done  bool
}

func (i *interruption) pending() bool { return i != nil && !i.done }

// New returns a lease whose context is canceled with cause once validFor has passed since sent, or
// earlier if parent is canceled. The caller must eventually call Drop or Lose.
func New(parent context.Context, sent boottime.Time, validFor time.Duration, cause error) *Lease {
	return start(parent, &Lease{validFor: validFor, maxSleep: MaxSleep, cause: cause, sent: sent})
}

// NewWatched is like New, but its timer fires rarely. The caller must call Check within MaxSleep after
// each suspension of the machine.
func NewWatched(parent context.Context, sent boottime.Time, validFor time.Duration, cause error) *Lease {
	return start(parent, &Lease{validFor: validFor, maxSleep: math.MaxInt64, cause: cause, sent: sent})
}

func start(parent context.Context, l *Lease) *Lease {
	l.ctx, l.cancel = context.WithCancelCause(parent)
	l.mu.Lock() // wake may run before AfterFunc has returned
	defer l.mu.Unlock()
	l.timer = time.AfterFunc(l.untilWake(), l.wake)
	return l
}

// MaxSleep bounds how long after the machine resumes it can take to wake a goroutine that is blocked on
// the Done channel of an expired lease.
const MaxSleep = 2 * time.Second

// Unwatch makes a [NewWatched] lease behave like one from [New]. Its owner must call Unwatch when it
// stops calling Check.
func (l *Lease) Unwatch() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.maxSleep = MaxSleep
	if !l.ended {
		l.timer.Reset(l.untilWake())
	}
}

// untilWake returns the timer's next duration. That is 10% less than the remaining time, because Linux
// can slew a clock by that much. The final short sleep is not reduced, because scheduling delays can be
// longer anyway.
func (l *Lease) untilWake() time.Duration {
	left := max(0, l.sent.Until(l.validFor))
	if l.stop.pending() {
		left = min(left, max(0, l.stop.from.Until(l.stop.after)))
	}
	if left > shortSleep {
		left -= left / 10
	}
	return min(l.maxSleep, left)
}

const shortSleep = 10 * time.Millisecond

// Context returns a context that is canceled when the lease ends or is interrupted.
func (l *Lease) Context() context.Context { return leaseContext{l} }

// Interrupt cancels the lease's context with cause once the given time has passed, unless an earlier
// interruption is scheduled. The lease stays valid and can still be extended, so that the work has time
// to stop.
func (l *Lease) Interrupt(after time.Duration, cause error) {
	now := boottime.Now()
	if l.checkAt(now) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended {
		return
	}
	if l.stop != nil && (l.stop.done || l.stop.after-now.Sub(l.stop.from) <= after) {
		return
	}
	l.stop = &interruption{from: now, after: after, cause: cause}
	l.interruptIfDue(now)
	l.timer.Reset(l.untilWake())
}

// Interrupted returns the cause of the interruption that took effect before the lease ended, or nil.
func (l *Lease) Interrupted() error {
	l.Check()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stop == nil || !l.stop.done {
		return nil
	}
	return l.stop.cause
}

// interruptIfDue cancels the context if an interruption is due. After a pause, the lease may have
// expired as well, and the earlier event is the cause. l.mu must be held.
func (l *Lease) interruptIfDue(now boottime.Time) {
	if l.ended || !l.stop.pending() {
		return
	}
	if overdue := now.Sub(l.stop.from) - l.stop.after; overdue >= 0 && overdue >= now.Sub(l.sent)-l.validFor {
		l.stop.done = true
		l.cancel(l.stop.cause)
		l.notify(l.stop.cause)
	}
}

// Extend restarts the lease from sent, unless it already counts from a later time. It returns false if
// the lease has ended: a late response never revives it.
func (l *Lease) Extend(sent boottime.Time) bool { return l.ExtendAt(boottime.Now(), sent) }

// ExtendAt is like Extend for callers that extend many leases and read the clocks only once, after the
// response arrived. A lease that expired after now is still extended, provided that its expiry has not
// been observed.
func (l *Lease) ExtendAt(now, sent boottime.Time) bool {
	if l.checkAt(now) {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended {
		return false
	}
	if sent.Sub(l.sent) > 0 {
		l.sent = sent
		l.rejection = nil
	}
	return true
}

// NoteRejection records that the cluster has rejected the credentials of a renewal. If the lease is lost before its next
// extension, the cause has the text of err. It does not match err, which callers take to mean that no work has run.
func (l *Lease) NoteRejection(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rejection = err
}

// Check ends the lease if it has expired, and reports whether it has ended.
func (l *Lease) Check() (ended bool) { return l.checkAt(boottime.Now()) }

// ValidFor returns how long the lease lasts, counted from Sent.
func (l *Lease) ValidFor() time.Duration { return l.validFor }

// Sent returns the time from which the lease is counted.
func (l *Lease) Sent() boottime.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sent
}

// Lose ends the lease with its cause, unless it was dropped before.
func (l *Lease) Lose() { l.end(true) }

// MarkGone is like Lose with the given cause, for a grant that the cluster has shown not to exist. The holder must not
// release such a lock, because its token may identify another client's grant. [Lease.Gone] reports that even if the
// lease had already ended.
func (l *Lease) MarkGone(cause error) {
	l.mu.Lock()
	if !l.gone {
		l.gone = true
		l.cause = cause
	}
	l.mu.Unlock()
	l.end(true)
}

// Gone returns the cause of the first call of [Lease.MarkGone], or nil.
func (l *Lease) Gone() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.gone {
		return nil
	}
	return l.cause
}

// Drop ends a lease that is no longer needed, and reports whether it had already been lost.
func (l *Lease) Drop() (lost bool) {
	l.Check()
	l.end(false)
	return l.Lost()
}

// Lost reports whether the lease ended with its cause.
func (l *Lease) Lost() bool {
	l.Check()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lost
}

// Loss returns why the lease was lost, or nil if it was not.
func (l *Lease) Loss() error {
	if !l.Lost() {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.cause
}

// Ended reports whether the lease has ended. Unlike Check, it does not read the clocks.
func (l *Lease) Ended() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ended
}

func (l *Lease) end(lost bool) {
	l.mu.Lock()
	defer l.mu.Unlock() // held until the context is canceled, so that an ended lease always has a canceled context
	if l.ended {
		return
	}
	l.ended = true
	l.lost = lost
	l.timer.Stop()
	if lost {
		if l.rejection != nil && !l.gone {
			l.cause = fmt.Errorf("%w: renewal rejected: %v", l.cause, l.rejection)
		}
		l.cancel(l.cause)
		l.notify(l.cause)
	} else {
		l.cancel(context.Canceled)
	}
}

func (l *Lease) checkAt(now boottime.Time) (ended bool) {
	l.mu.Lock()
	l.interruptIfDue(now)
	ended = l.ended
	late := !ended && now.Sub(l.sent) >= l.validFor
	l.mu.Unlock()
	if late {
		l.end(true)
	}
	return ended || late
}

// wake runs when the timer fires, which is usually before the lease expires.
func (l *Lease) wake() {
	if l.Check() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.ended {
		l.timer.Reset(l.untilWake())
	}
}

// leaseContext reads the clocks before it reports that it is not done. It is a single pointer, so
// converting it to an interface does not allocate.
type leaseContext struct{ lease *Lease }

func (c leaseContext) Deadline() (time.Time, bool) { return c.lease.ctx.Deadline() }

func (c leaseContext) Value(key any) any { return c.lease.ctx.Value(key) }

func (c leaseContext) Err() error {
	c.lease.Check()
	return c.lease.ctx.Err()
}

func (c leaseContext) Done() <-chan struct{} {
	c.lease.Check()
	return c.lease.ctx.Done()
}

type ttlKey struct{}

// WithTTL marks the Touch calls that use the returned context as renewals of a lease. Sema's client then sends them as the
// lease contract requires for that TTL.
func WithTTL(ctx context.Context, ttl time.Duration) context.Context {
	return context.WithValue(ctx, ttlKey{}, ttl)
}

// TTLOf returns the argument of [WithTTL], or 0.
func TTLOf(ctx context.Context) time.Duration {
	ttl, _ := ctx.Value(ttlKey{}).(time.Duration)
	return ttl
}
