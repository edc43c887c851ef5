package wire

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/identity"
)

// Backend is the interface that a node provides to its clients. It resembles [sema.Service], but
// callers identify a lock by its token, because a node keeps no per-caller sessions. Its methods
// are safe for concurrent use and return when ctx is done. On a node that is not the leader, they
// change nothing and return [sema.NotLeaderError].
type Backend interface {
	Acquire(ctx context.Context, req AcquireRequest) (sema.Info, error)
	// Wait acquires the semaphore, waiting in its queue if necessary. If onPosition is not nil, Wait
	// calls it on the calling goroutine when the request joins the queue and, if req.Positions is set,
	// whenever its position changes. It also calls it when a suspected deadlock begins or ends.
	//
	// If ctx is done first, the outcome is unknown: the waiter keeps its position for a while, so that
	// a retry with the same attempt can resume it. A Release by attempt removes it immediately.
	Wait(ctx context.Context, req AcquireRequest, onPosition func(sema.Place)) (sema.Info, error)
	Touch(ctx context.Context, req TouchRequest) (sema.Info, error)
	// TouchAll renews many locks and returns one outcome for each, in order. An error means either that
	// no lock was renewed, or that the outcome is unknown for all of them.
	TouchAll(ctx context.Context, req TouchAllRequest) ([]TouchOutcome, error)
	// Release releases a lock. It returns false and no error if the semaphore was already free.
	Release(ctx context.Context, req ReleaseRequest) (released bool, err error)
	// ForceRelease ends a lock at once, regardless of who holds it, and returns it.
	ForceRelease(ctx context.Context, req ForceReleaseRequest) (sema.Info, error)
	Get(ctx context.Context, req GetRequest) (GetResult, error)
	List(ctx context.Context, req ListRequest) (ListResult, error)
	// Status returns the status of the cluster. It works without a leader.
	Status(ctx context.Context, req StatusRequest) (ClusterStatus, error)
}

// TouchRequest renews the lock with the given token.
type TouchRequest struct {
	Name    string
	Token   uint64
	Attempt sema.Attempt // Client and LowestOpen only
	Account *Account     // see [ReleaseRequest]
}

// Validate checks the request and returns all errors, joined.
func (r TouchRequest) Validate() error { return sema.ValidateName(r.Name) }

// MaxTouches is the maximum number of locks in a [TouchAllRequest].
const MaxTouches = 50_000

// TouchAllRequest renews many locks.
type TouchAllRequest struct {
	Holds   []HoldID
	Attempt sema.Attempt // Client and LowestOpen only
	Account *Account     // see [ReleaseRequest]
}

// HoldID identifies one grant of a lock.
type HoldID struct {
	Name  string
	Token uint64
}

// Validate checks the request and returns its errors, joined. It reports only the first invalid
// entry of Holds.
func (r TouchAllRequest) Validate() error {
	if n := len(r.Holds); n > MaxTouches {
		return invalidInt("holds", n, "at most 50000")
	}
	for _, h := range r.Holds {
		if err := sema.ValidateName(h.Name); err != nil {
			return err
		}
	}
	return ValidateAttempt(r.Attempt)
}

// TouchOutcome is the result of one renewal in a [TouchAllRequest].
type TouchOutcome struct {
	ExpiresAt time.Time // wall-clock time, for display
	Err       error     // nil if the lock was renewed; a [sema.CutoffError] if its cutoff has passed
	// Cutoff is the reason for the cutoff of a renewed lock, or 0 if it has none.
	Cutoff sema.CutoffReason
}

// ReleaseRequest releases the lock with the given token. If Token is 0 and Attempt has a Seq, the
// request cancels that attempt instead: it removes the waiter, releases any grant and prevents a
// later one.
type ReleaseRequest struct {
	Name    string
	Token   uint64
	Attempt sema.Attempt
	// Account, if not nil, is the caller's account. The request can then affect only locks and waiters
	// that are charged to that account, and fails with [sema.ErrNotHeld] for others. If Account is nil,
	// there is no such restriction.
	Account *Account
}

// Validate checks the request and returns all errors, joined.
func (r ReleaseRequest) Validate() error {
	return errors.Join(sema.ValidateName(r.Name), ValidateAttempt(r.Attempt))
}

// ForceReleaseRequest ends the lock with the given token, regardless of who holds it. Because it
// includes the token, a repeated request cannot end a later lock.
type ForceReleaseRequest struct {
	Name  string
	Token uint64
}

// Validate checks the request and returns all errors, joined.
func (r ForceReleaseRequest) Validate() error {
	var token error
	if r.Token == 0 {
		token = &sema.InvalidError{Field: "token", Value: "0", Limit: "the fencing token of the lock to release, as returned by get"}
	}
	return errors.Join(sema.ValidateName(r.Name), token)
}

// GetRequest requests the holders of a semaphore.
type GetRequest struct {
	Name  string
	Stale bool // read the node's local state, which may be out of date
	Line  int  // number of waiters to return, at most MaxPageSize
	// Token selects the lock that the result describes, if it is still held. Otherwise the result
	// describes the oldest.
	Token uint64
	// Holders is the number of holders to return, at most MaxPageSize. HoldersAfter is the token of the
	// last holder on the previous page.
	Holders      int
	HoldersAfter uint64
}

// Validate checks the request and returns all errors, joined.
func (r GetRequest) Validate() error {
	return errors.Join(sema.ValidateName(r.Name), validateCount("line", r.Line), validateCount("holders", r.Holders))
}

// GetResult describes the holders and waiters of a semaphore.
type GetResult struct {
	Info sema.Info
	Line []sema.Ticket // the first waiters in the queue
	// Holders is the requested page of holders, in the order in which they were granted. [sema.Sharing]
	// has the total number.
	Holders []sema.Info
	// Truncated is true if Holders was cut short to fit in a message. Continue with HoldersAfter.
	Truncated bool
	// ExpiresIn is the time until every holder has expired, unless one renews its lock. It covers all
	// holders, not only those in Holders. It is nil if no holders were requested, or if the node's
	// version does not report it.
	ExpiresIn *time.Duration
	// Reservations lists the oldest 100 reservations, and Reserved is their total number. Both are set
	// only if holders were requested.
	Reservations []sema.Reservation
	Reserved     int
	// Deadlocks lists the suspected deadlocks that involve the name. Only the leader sets it, and only if
	// holders were requested.
	Deadlocks []sema.Deadlock
}

// Reclaimable reports whether every holder has expired and there is no waiter or reservation, so that
// an exclusive acquire would reclaim the semaphore and then get it. It returns false if ExpiresIn is
// nil.
func (r GetResult) Reclaimable() bool {
	return r.ExpiresIn != nil && *r.ExpiresIn <= 0 && r.Info.Waiting == 0 && r.Reserved == 0
}

// Page sizes of [ListRequest].
const (
	DefaultPageSize = 100
	MaxPageSize     = 1000
)

// ListRequest requests one page of the held semaphores whose names start with Prefix, sorted by
// name.
type ListRequest struct {
	Prefix string
	After  string // only names that sort after this one, the last name of the previous page
	Limit  int    // DefaultPageSize if zero
	Stale  bool   // read the node's local state, which may be out of date
	Line   int    // number of waiters to return per queue, at most MaxPageSize
	// Holders is the number of holders to return for each semaphore that has more than one, at most
	// MaxPageSize.
	Holders int
	// Within, if not empty, restricts the list to names that start with one of these prefixes. They
	// must be in ascending order, and none may start with another.
	Within []string
}

// MaxWithin is the maximum length of ListRequest.Within.
const MaxWithin = identity.MaxPrefixes

// Validate checks the request and returns all errors, joined.
func (r ListRequest) Validate() error {
	var limit error
	if r.Limit < 0 || r.Limit > MaxPageSize {
		limit = invalidInt("page_size", r.Limit, "0 (100) to 1000")
	}
	return errors.Join(validatePrefix("prefix", r.Prefix), validatePrefix("page_token", r.After), limit,
		validateCount("line", r.Line), validateCount("holders", r.Holders), ValidateWithin(r.Within))
}

// ValidateWithin checks the prefixes of [ListRequest].Within.
func ValidateWithin(within []string) error {
	if n := len(within); n > MaxWithin {
		return invalidInt("within", n, "at most 1024")
	}
	for i, prefix := range within {
		if err := validatePrefix("within", prefix); err != nil {
			return err
		}
		if i > 0 && (prefix <= within[i-1] || strings.HasPrefix(prefix, within[i-1])) {
			return &sema.InvalidError{Field: "within", Value: prefix,
				Limit: "prefixes in ascending order, none of which starts with another"}
		}
	}
	return nil
}

// ListResult is one page of held semaphores.
type ListResult struct {
	Infos []sema.Info
	// Lines holds the first waiters of each semaphore that has a queue, by name.
	Lines map[string][]sema.Ticket
	// Holders holds the oldest holders of each semaphore that has more than one, by name.
	Holders map[string][]sema.Info
	// Reservations holds the oldest reservations of each semaphore that has any, by name. It is set only
	// if holders were requested.
	Reservations map[string][]sema.Reservation
	// Next is the ListRequest.After for the next page. It is empty on the last page. Pages are also
	// limited in bytes, so a short page need not be the last.
	Next string
}
