// Package exit defines the exit codes of semanode, the errors that carry them, and the signals that interrupt a command.
package exit

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
)

// Exit codes. Scripts rely on them, so they must not change. The documentation of package main
// describes them.
const (
	Success  = 0
	Failure  = 1
	Usage    = 2
	Rejected = 3 // the lock is busy, not held or not found
	Removed  = 4 // serve only: the node was removed from its cluster

	// These belong to chaos, which exits with Failure only if the user's check fails.
	Inconclusive = 5
	NotRun       = 6

	// These belong to lock, which otherwise exits with the code of its command.
	NotAcquired   = 75 // not acquired in time; for revoke, the lock did not end in time
	Lost          = 76 // the lock was lost, revoked or reached its maximum hold time while the command ran
	SelfDeadlock  = 77 // an enclosing lock command holds the lock
	NotExecutable = 126
	NotFound      = 127
	Signaled      = 128 // plus the signal number
)

// Usagef formats an error with the exit code [Usage].
func Usagef(format string, args ...any) error { return AsUsage(fmt.Errorf(format, args...)) }

// AsUsage gives err the exit code [Usage]. It returns nil if err is nil.
func AsUsage(err error) error {
	if err == nil {
		return nil
	}
	return &Error{Code: Usage, Err: err}
}

// An Error is an error with a specific exit code. If Err is nil, no message is printed.
type Error struct {
	Code   int
	Err    error
	Signal syscall.Signal // if not 0, the process terminates by this signal, so that a shell also aborts its script
}

func (e *Error) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("exit code %d", e.Code)
	}
	return e.Err.Error()
}

func (e *Error) Unwrap() error { return e.Err }

// IsSilent reports whether err ends the process without a message.
func IsSilent(err error) bool {
	if err == nil {
		return true
	}
	e, ok := errors.AsType[*Error](err)
	return ok && e.Err == nil
}

// Code returns the exit code for err.
func Code(err error) int {
	var e *Error
	switch {
	case err == nil:
		return Success
	case errors.As(err, &e):
		return e.Code
	case errors.Is(err, sema.ErrInvalid):
		return Usage
	case errors.Is(err, cluster.ErrRemoved):
		return Removed
	}
	return Failure
}
