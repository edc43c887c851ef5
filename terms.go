package sema

import (
	"errors"
	"fmt"
	"strconv"
	"time"
)

// MaxPermits is the maximum value of Terms.Permits and Terms.Weight. If you need larger numbers,
// count in larger units.
const MaxPermits = 10_000

const permitsLimit = "1 to 10000"

// Terms holds the options of an acquire: its permit limit, its weight, whether it is shared, and
// its minimum hold time. The zero value requests an exclusive lock.
//
// An acquire is granted when no waiter is ahead of it, and its weight plus the weights of all
// current holders is within the permit limit. A semaphore has no configured size. Each acquire
// states its own limit, and the smallest limit among the request and the current holders applies.
type Terms struct {
	// Permits is the permit limit: the total number of permits that may be in use while this lock is
	// held, including its own. 0 means 1.
	Permits int
	// Weight is the number of permits that this lock takes. 0 means 1.
	Weight int
	// Shared requests a read lock, which sets no permit limit of its own. Readers exclude only writers.
	// If Shared is set, Permits must be 0.
	Shared bool
	// AtLeast is the minimum hold time, counted from the grant. A lock that is released earlier becomes
	// finished: it can no longer be renewed, but it keeps its permits until this time has passed.
	AtLeast time.Duration
}

// Validate checks the terms and returns all errors, joined.
func (t Terms) Validate() error {
	var errs []error
	reject := func(field, value, limit string) {
		errs = append(errs, &InvalidError{Field: field, Value: value, Limit: limit})
	}
	if t.Permits < 0 || t.Permits > MaxPermits {
		reject("permits", strconv.Itoa(t.Permits), permitsLimit)
	}
	if t.Shared && t.Permits != 0 {
		reject("permits", strconv.Itoa(t.Permits), "no permit limit on a shared lock")
	}
	switch weight := max(1, t.Weight); {
	case t.Weight < 0 || weight > MaxPermits:
		reject("weight", strconv.Itoa(t.Weight), permitsLimit)
	case !t.Shared && weight > max(1, t.Permits):
		reject("weight", strconv.Itoa(t.Weight), fmt.Sprintf("at most the permit limit of %d", max(1, t.Permits)))
	}
	if t.AtLeast < 0 || t.AtLeast > MaxTimeout {
		reject("at least", t.AtLeast.String(), "0s to 168h (7 days)")
	}
	return errors.Join(errs...)
}

// Canonical returns t with a Permits or Weight of 1 replaced by the equivalent 0.
func (t Terms) Canonical() Terms {
	if t.Permits == 1 {
		t.Permits = 0
	}
	if t.Weight == 1 {
		t.Weight = 0
	}
	return t
}

// Pointer returns the terms in the form that requests use: nil for an exclusive lock with no
// minimum hold time, and a pointer to the canonical terms otherwise.
func (t Terms) Pointer() *Terms {
	if t = t.Canonical(); t == (Terms{}) {
		return nil
	}
	return &t
}

// Exclusive reports whether a lock with these terms excludes all other holders.
func (t Terms) Exclusive() bool { return !t.Shared && t.Permits <= 1 }
