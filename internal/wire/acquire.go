package wire

import (
	"cmp"
	"errors"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/core/nesting"
	"github.com/semanode/sema/internal/wire/semav1"
)

// AcquireRequest is a request to acquire a semaphore. The same type is used from the client to the
// leader's proposer. A new field must be added here, to [Call], and to the conversions in request.go and
// in this file; no other code in this package depends on the fields.
type AcquireRequest struct {
	Name    string
	Owner   string
	Timeout time.Duration
	Attempt sema.Attempt
	// Retry is true if the request was sent before and its response was lost. A retry must be decided
	// through the log, never from the leader's memory. A retry that does not wait also decides a queued
	// attempt: it returns the grant if there is one, and otherwise removes the waiter and records the
	// rejection.
	Retry bool
	// Positions makes Wait report every change of the queue position, not only the initial position.
	// The leader then scans the queue once per second.
	Positions bool
	// Terms holds the lock options. It is nil for an exclusive lock.
	Terms *sema.Terms
	// Under holds the locks that enclose a Wait, or nil. The leader uses them only to report deadlocks.
	Under *nesting.List
	// Account, if not nil, is the account to charge. A request that exceeds its quotas fails with a
	// [sema.LimitError].
	Account *Account
	// Forwarder is the ID of the member that forwarded a Wait, or empty if the client called this
	// node. The receiving node sets it. The leader sends no grant through a member that misses
	// heartbeats.
	Forwarder string
}

// Validate checks the request and returns all errors, joined.
func (r AcquireRequest) Validate() error {
	var terms error
	if r.Terms != nil {
		terms = r.Terms.ValidateFor(r.Name)
	}
	return errors.Join(sema.Validate(r.Name, r.Owner, r.Timeout), ValidateAttempt(r.Attempt), terms)
}

// ValidateWait checks the request for use with Wait and returns all errors, joined.
func (r AcquireRequest) ValidateWait() error {
	var attempt error
	if r.Attempt.Client.IsZero() || r.Attempt.Seq == 0 {
		attempt = &sema.InvalidError{Field: "attempt", Value: "", Limit: "a client and a seq, which identify the waiter in the queue"}
	}
	return errors.Join(r.Validate(), attempt)
}

// Call converts the request to a [Call]. method is [MethodAcquire] or [MethodWait].
func (r *AcquireRequest) Call(method Method) Call {
	return Call{Method: method, Name: r.Name, Owner: r.Owner, Timeout: r.Timeout, Attempt: r.Attempt, Retry: r.Retry,
		Positions: r.Positions, Terms: r.Terms, Under: r.Under, Account: r.Account, Forwarder: r.Forwarder}
}

// AcquireRequest returns the request of an Acquire or Wait call.
func (c *Call) AcquireRequest() AcquireRequest {
	return AcquireRequest{Name: c.Name, Owner: c.Owner, Timeout: c.Timeout, Attempt: c.Attempt, Retry: c.Retry,
		Positions: c.Positions, Terms: c.Terms, Under: c.Under, Account: c.Account, Forwarder: c.Forwarder}
}

// AcquireMessage is a [semav1.AcquireRequest] or a [semav1.WaitRequest].
type AcquireMessage interface {
	GetName() string
	GetOwner() string
	GetTimeout() *durationpb.Duration
	GetAttempt() *semav1.Attempt
	GetTerms() *semav1.Terms
}

// AcquireFromWire decodes the fields that both messages have.
func AcquireFromWire(m AcquireMessage) (AcquireRequest, error) {
	attempt, err := AttemptFromWire(m.GetAttempt())
	req := AcquireRequest{Name: m.GetName(), Owner: m.GetOwner(), Timeout: m.GetTimeout().AsDuration(), Attempt: attempt,
		Retry: m.GetAttempt().GetRetry()}
	if t := m.GetTerms(); t != nil {
		terms := termsFromWire(t)
		req.Timeout = t.GetTimeout().AsDuration()
		req.Terms = &terms
		if extra := t.GetExtra(); extra != nil {
			req.Timeout = extra.GetTimeout().AsDuration()
		}
		err = cmp.Or(err, checkTerms(t, m.GetTimeout() != nil))
	}
	return req, err
}
