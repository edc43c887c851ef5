package sema

import (
	"fmt"
	"strconv"
	"time"
)

// MaxPermits is the maximum value of Terms.Permits and Terms.Weight. If you need larger numbers,
// count in larger units.
const MaxPermits = 10_000

const (
	permitsLimit  = "1 to 10000"
	holdTimeLimit = "0s to 168h (7 days)"
)

// Terms holds the options of an acquire: its permit limit, its weight, whether it is shared, its
// minimum and maximum hold time, and further names. The zero value requests an exclusive lock.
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
	// AtMost is the maximum hold time, counted from the grant. After that the cluster rejects renewals,
	// and the lock ends when it is released or its TTL passes; see [Cutoff]. 0 means no maximum. AtLeast
	// stays in force even if it is longer.
	AtMost time.Duration
	// Also makes the acquire a multi-lock: it is granted its own name and all of these together, or none.
	// Permits, Weight and Shared apply to its own name only. The names have one token and one lease, and
	// a renewal, release or revocation of any name applies to all.
	//
	// A waiting multi-lock reserves its names in order; see [Reservation]. Multi-locks never deadlock with
	// each other. List the names in the order in which other programs nest them.
	Also Parts
}

// Validate checks the terms and returns all errors, joined.
func (t Terms) Validate() error { return t.ValidateFor("") }

// validateMode appends the errors of Permits, Weight and Shared to errs. part is the name of the [Part]
// that they belong to, or empty.
func (t Terms) validateMode(errs []error, part string) []error {
	reject := func(field string, value int, limit string) {
		if part != "" {
			limit += fmt.Sprintf(" (for %q)", clip(part))
		}
		errs = append(errs, &InvalidError{Field: field, Value: strconv.Itoa(value), Limit: limit})
	}
	if t.Permits < 0 || t.Permits > MaxPermits {
		reject("permits", t.Permits, permitsLimit)
	}
	if t.Shared && t.Permits != 0 {
		reject("permits", t.Permits, "no permit limit on a shared lock")
	}
	switch weight := max(1, t.Weight); {
	case t.Weight < 0 || weight > MaxPermits:
		reject("weight", t.Weight, permitsLimit)
	case !t.Shared && weight > max(1, t.Permits):
		reject("weight", t.Weight, fmt.Sprintf("at most the permit limit of %d", max(1, t.Permits)))
	}
	return errs
}

// validateTimes appends the errors of AtLeast and AtMost to errs.
func (t Terms) validateTimes(errs []error) []error {
	if t.AtLeast < 0 || t.AtLeast > MaxTimeout {
		errs = append(errs, &InvalidError{Field: "at least", Value: t.AtLeast.String(), Limit: holdTimeLimit})
	}
	if t.AtMost < 0 || t.AtMost > MaxTimeout {
		errs = append(errs, &InvalidError{Field: "at most", Value: t.AtMost.String(), Limit: holdTimeLimit})
	}
	return errs
}

// ValidateGrace checks that the grace period of a revocation is between 0 and 7 days.
func ValidateGrace(grace time.Duration) error {
	if grace < 0 || grace > MaxTimeout {
		return &InvalidError{Field: "grace", Value: grace.String(), Limit: holdTimeLimit}
	}
	return nil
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

// Pointer returns the terms in the form that requests use: nil for an exclusive lock with no other
// options, and a pointer to the canonical terms otherwise.
func (t Terms) Pointer() *Terms {
	if t = t.Canonical(); t == (Terms{}) {
		return nil
	}
	return &t
}

// Exclusive reports whether a lock with these terms excludes all other holders.
func (t Terms) Exclusive() bool { return !t.Shared && t.Permits <= 1 }
