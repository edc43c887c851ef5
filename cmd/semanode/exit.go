package main

import (
	"errors"
	"fmt"
	"strings"
	"syscall"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
)

// The exit codes are part of the contract with scripts, see the package comment.
const (
	exitDone      = 0
	exitFailed    = 1
	exitUsage     = 2
	exitOtherwise = 3
	exitRemoved   = 4 // of serve: the node was removed from its cluster

	// Those of lock, which takes all others from the command it runs.
	exitNotAcquired   = 75 // not acquired in time
	exitLost          = 76 // the hold was lost while the command ran
	exitSelfDeadlock  = 77 // it would wait for itself
	exitNotExecutable = 126
	exitNotFound      = 127
	exitSignalled     = 128 // plus the number of the signal
)

func usagef(format string, args ...any) error { return usage(fmt.Errorf(format, args...)) }

// usage turns an error into a usageError.
func usage(err error) error {
	if err == nil {
		return nil
	}
	return &exitError{code: exitUsage, cause: err}
}

// exitError is an error with its own exit code. Without a cause, nothing more is printed.
type exitError struct {
	code  int
	cause error
	like  syscall.Signal // if not 0, the process ends by this signal, so that a shell stops the script, too
}

func (e *exitError) Error() string {
	if e.cause == nil {
		return fmt.Sprintf("exit code %d", e.code)
	}
	return e.cause.Error()
}

func (e *exitError) Unwrap() error { return e.cause }

// silent reports whether err ends the process without a message.
func silent(err error) bool {
	var e *exitError
	return err == nil || errors.As(err, &e) && e.cause == nil
}

// exitCode returns the exit code for err.
func exitCode(err error) int {
	var e *exitError
	switch {
	case err == nil:
		return exitDone
	case errors.As(err, &e):
		return e.code
	case errors.Is(err, sema.ErrInvalid):
		return exitUsage
	case errors.Is(err, cluster.ErrRemoved):
		return exitRemoved
	}
	return exitFailed
}

// oneLine returns the text of an error on one line, also if it joins several.
func oneLine(err error) string {
	var line strings.Builder
	for part := range strings.FieldsFuncSeq(err.Error(), func(r rune) bool { return r == '\n' || r == '\r' }) {
		part = strings.TrimSpace(part)
		if so := line.String(); strings.HasSuffix(so, "?") || strings.HasSuffix(so, ":") {
			line.WriteString(" ")
		} else if so != "" && part != "" {
			line.WriteString("; ")
		}
		line.WriteString(part)
	}
	return line.String()
}
