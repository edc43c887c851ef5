package apierror

import "errors"

// The errors that package sema exports and describes.
//
// Do not reword these texts: clients compare them with a node's (internal/wire/errors.go), and
// deploy/kubernetes/check-upgrade searches for two.
var (
	ErrInvalid         = errors.New("sema: invalid argument")
	ErrNotHeld         = errors.New("sema: not held")
	ErrNotFound        = errors.New("sema: not found")
	ErrHeld            = errors.New("sema: held by somebody else")
	ErrLost            = errors.New("sema: hold lost")
	ErrRevoked         = WithKind(ErrLost, errors.New("sema: lock revoked"))
	ErrMaxHoldTime     = WithKind(ErrRevoked, errors.New("sema: maximum hold time reached"))
	ErrNotLeader       = errors.New("sema: not the leader")
	ErrNoLeader        = errors.New("sema: no leader found")
	ErrOverloaded      = errors.New("sema: overloaded, try again later")
	ErrOutcomeUnknown  = errors.New("sema: outcome unknown")
	ErrAttemptFinished = errors.New("sema: attempt already finished")
	ErrClosed          = errors.New("sema: closed")
	ErrUpgrading       = errors.New("sema: not all nodes know this yet, upgrade them")
	ErrMembership      = errors.New("sema: membership")
	ErrDenied          = errors.New("sema: permission denied")
	ErrUnauthenticated = errors.New("sema: not identified: show a token or a client certificate that the node knows")
	ErrLimit           = errors.New("sema: limit reached")
	ErrFull            = errors.New("sema: full")
)

// documented lists all of these errors.
var documented = []error{
	ErrInvalid, ErrNotHeld, ErrNotFound, ErrHeld, ErrLost, ErrRevoked, ErrMaxHoldTime, ErrNotLeader, ErrNoLeader, ErrOverloaded,
	ErrOutcomeUnknown, ErrAttemptFinished, ErrClosed, ErrUpgrading, ErrMembership, ErrDenied, ErrUnauthenticated, ErrLimit, ErrFull,
}

// responses lists the errors that are final responses, from which callers infer the state of a lock or an attempt.
var responses = []error{ErrNotHeld, ErrNotFound, ErrAttemptFinished, ErrFull}
