package sema

import (
	"errors"
	"strconv"
	"strings"
	"time"
)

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
	return errors.Join(ValidateName(r.Name), validateCount("line", r.Line), validateCount("holders", r.Holders))
}

// GetResult describes the holders and waiters of a semaphore.
type GetResult struct {
	Info Info
	Line []Ticket // the first waiters in the queue
	// Holders is the requested page of holders, in the order in which they were granted. [Sharing]
	// has the total number.
	Holders []Info
	// Truncated is true if Holders was cut short to fit in a message. Continue with HoldersAfter.
	Truncated bool
	// ExpiresIn is the time until every holder has expired, unless one renews its lock. It covers all
	// holders, not only those in Holders. It is nil if no holders were requested.
	ExpiresIn *time.Duration
	// Reservations lists the oldest 100 reservations, and Reserved is their total number. Both are set
	// only if holders were requested.
	Reservations []Reservation
	Reserved     int
	// Deadlocks lists the suspected deadlocks that involve the name. Only the leader sets it, and only if
	// holders were requested.
	Deadlocks []Deadlock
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
const MaxWithin = 1024

// Validate checks the request and returns all errors, joined.
func (r ListRequest) Validate() error {
	var limit error
	if r.Limit < 0 || r.Limit > MaxPageSize {
		limit = &InvalidError{Field: "page_size", Value: strconv.Itoa(r.Limit), Limit: "0 (100) to 1000"}
	}
	return errors.Join(validatePrefix("prefix", r.Prefix), validatePrefix("page_token", r.After), limit,
		validateCount("line", r.Line), validateCount("holders", r.Holders), validateWithin(r.Within))
}

// validateWithin checks the prefixes of [ListRequest].Within.
func validateWithin(within []string) error {
	if n := len(within); n > MaxWithin {
		return &InvalidError{Field: "within", Value: strconv.Itoa(n), Limit: "at most 1024"}
	}
	for i, prefix := range within {
		if err := validatePrefix("within", prefix); err != nil {
			return err
		}
		if i > 0 && (prefix <= within[i-1] || strings.HasPrefix(prefix, within[i-1])) {
			return &InvalidError{Field: "within", Value: prefix,
				Limit: "prefixes in ascending order, none of which starts with another"}
		}
	}
	return nil
}

// ListResult is one page of held semaphores.
type ListResult struct {
	Infos []Info
	// Lines holds the first waiters of each semaphore that has a queue, by name.
	Lines map[string][]Ticket
	// Holders holds the oldest holders of each semaphore that has more than one, by name.
	Holders map[string][]Info
	// Reservations holds the oldest reservations of each semaphore that has any, by name. It is set only
	// if holders were requested.
	Reservations map[string][]Reservation
	// Next is the ListRequest.After for the next page. It is empty on the last page. Pages are also
	// limited in bytes, so a short page need not be the last.
	Next string
}

// SaveRequest requests a backup.
type SaveRequest struct {
	// Stale backs up the node's local state, which may be out of date. The node must have caught up with a leader since
	// it started, but needs none now.
	Stale bool
}

// validateCount checks the number of waiters or holders that a read requests.
func validateCount(field string, n int) error {
	if n < 0 || n > MaxPageSize {
		return &InvalidError{Field: field, Value: strconv.Itoa(n), Limit: "0 to 1000"}
	}
	return nil
}

// validatePrefix checks a field that is either empty or a valid name.
func validatePrefix(field, value string) error {
	if value == "" {
		return nil
	}
	return validateText(field, value, MaxNameBytes)
}
