// Package exit defines the exit codes of semanode, the errors that carry them, and the signals that interrupt a command.
package exit

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
)

// The exit codes are part of the contract with scripts, see the package comment.
const (
	Success  = 0
	Failure  = 1
	Usage    = 2
	Rejected = 3
	Removed  = 4 // of serve: the node was removed from its cluster

	// Those of lock, which takes all others from the command it runs.
	NotAcquired   = 75 // not acquired in time
	Lost          = 76 // the hold was lost while the command ran
	SelfDeadlock  = 77 // it would wait for itself
	NotExecutable = 126
	NotFound      = 127
	Signaled      = 128 // plus the number of the signal
)

func Usagef(format string, args ...any) error { return AsUsage(fmt.Errorf(format, args...)) }

// usage turns an error into a usageError.
func AsUsage(err error) error {
	if err == nil {
		return nil
	}
	return &Error{Code: Usage, Err: err}
}

// exitError is an error with its own exit code. Without a cause, nothing more is printed.
type Error struct {
	Code   int
	Err    error
	Signal syscall.Signal // if not 0, the process ends by this signal, so that a shell stops the script, too
}

func (e *Error) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("exit code %d", e.Code)
	}
	return e.Err.Error()
}

func (e *Error) Unwrap() error { return e.Err }

// silent reports whether err ends the process without a message.
func IsSilent(err error) bool {
	var e *Error
	return err == nil || errors.As(err, &e) && e.Err == nil
}

// exitCode returns the exit code for err.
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
