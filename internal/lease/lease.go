// Package lease is the local deadline of a hold, as a context: the context ends when the hold may
// pass to somebody else, even if this process is not told.
//
// The cluster counts the timeout of a hold from when it decided the request that acquired or
// touched it. A lease counts from before that request was sent, so it ends earlier. It is measured
// by the clocks of package boottime. A timer ends it. A process that was stopped may go on with its
// work before its timers have run, so Err and Done of the context compare the clocks too.
//
// Timers stand still while the machine is suspended, and are late if its clock is slewed. So a
// timer wakes before the end, compares the clocks, and sleeps for the time that is left. The timer
// of [New] wakes often. Whoever has many leases uses [NewWatched], and calls Check for all of them
// after a suspension.
package lease

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/semanode/sema/internal/host/boottime"
)

// Lease ends once, for good. It is safe for use by many goroutines.
type Lease struct {
	validFor time.Duration // counted from sent
	maxSleep time.Duration // of the timer
	cause    error
	ctx      context.Context
	cancel   context.CancelCauseFunc

	mu    sync.Mutex
	sent  boottime.Time
	timer *time.Timer
	ended bool // lost or dropped
	lost  bool
}

// New returns a lease that ends with cause once validFor has passed since sent, or earlier with
// parent. The caller must call Drop or Lose in the end.
func New(parent context.Context, sent boottime.Time, validFor time.Duration, cause error) *Lease {
	return start(parent, &Lease{validFor: validFor, maxSleep: MaxSleep, cause: cause, sent: sent})
}

// NewWatched is New for an owner who calls Check within MaxSleep after each suspension of the
// machine. Its timer wakes rarely.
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

// MaxSleep bounds how long after a suspension of the machine a lease may end too late for those who
// only wait for Done.
const MaxSleep = 2 * time.Second

// Unwatch is called by the owner of a [NewWatched] lease who stops calling Check: from then on the
// timer wakes as often as that of [New].
func (l *Lease) Unwatch() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.maxSleep = MaxSleep; !l.ended {
		l.timer.Reset(l.untilWake())
	}
}

// untilWake returns how long the timer may sleep: a tenth less than the time that is left, because
// Linux lets a clock be slewed by that much. A last short sleep is not shortened: a goroutine may be
// scheduled later than that anyway.
func (l *Lease) untilWake() time.Duration {
	left := max(0, l.sent.Until(l.validFor))
	if left > shortSleep {
		left -= left / 10
	}
	return min(l.maxSleep, left)
}

const shortSleep = 10 * time.Millisecond

// Context returns the context that ends with the lease.
func (l *Lease) Context() context.Context { return leaseContext{l.ctx, l} }

// Extend counts from sent on, if that is later than before. It returns false if the lease has ended: a
// late answer never revives it.
func (l *Lease) Extend(sent boottime.Time) bool { return l.ExtendAt(boottime.Now(), sent) }

// ExtendAt is Extend for callers who extend many leases and read the clocks once for all, after the
// answer. A lease that would have ended since then, and which nobody has looked at, is extended.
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
	}
	return true
}

// Check ends the lease if its time is up.
func (l *Lease) Check() { l.check() }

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

// Drop ends the lease because it is not needed any more, and reports whether it was lost before.
func (l *Lease) Drop() (lost bool) {
	l.check()
	l.end(false)
	return l.Lost()
}

// Lost reports whether the lease ended with its cause.
func (l *Lease) Lost() bool {
	l.check()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lost
}

// Ended reports whether the lease has ended. It does not compare the clocks, as Check does.
func (l *Lease) Ended() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ended
}

func (l *Lease) end(lost bool) {
	l.mu.Lock()
	defer l.mu.Unlock() // after the context is cancelled: whoever finds the lease ended finds the context cancelled
	if l.ended {
		return
	}
	l.ended, l.lost = true, lost
	l.timer.Stop()
	if lost {
		l.cancel(l.cause)
	} else {
		l.cancel(context.Canceled)
	}
}

// check ends the lease if its time is up, and reports whether it has ended.
func (l *Lease) check() (ended bool) { return l.checkAt(boottime.Now()) }

func (l *Lease) checkAt(now boottime.Time) (ended bool) {
	l.mu.Lock()
	ended = l.ended
	late := !ended && now.Sub(l.sent) >= l.validFor
	l.mu.Unlock()
	if late {
		l.end(true)
	}
	return ended || late
}

// wake is called by the timer, which sleeps for less than the time that was left.
func (l *Lease) wake() {
	if l.check() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.ended {
		l.timer.Reset(l.untilWake())
	}
}

// leaseContext compares the clocks before it says that it has not ended.
type leaseContext struct {
	context.Context
	lease *Lease
}

// Err implements [context.Context].
func (c leaseContext) Err() error {
	c.lease.check()
	return c.Context.Err()
}

// Done implements [context.Context].
func (c leaseContext) Done() <-chan struct{} {
	c.lease.check()
	return c.Context.Done()
}
