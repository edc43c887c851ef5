// Package apierror defines the sentinel errors that package sema documents, and maps other errors to them. Callers rely on
// every error from a client matching one of them with errors.Is, regardless of its text.
package apierror

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// All returns the documented errors.
func All() []error { return slices.Clone(documented) }

// Documented reports whether err matches a documented error.
func Documented(err error) bool {
	return slices.ContainsFunc(documented, func(c error) bool { return errors.Is(err, c) })
}

// FromContext returns the reason why ctx is done. The error matches both ctx.Err() and the cancellation
// cause, if any, but never a response. A cause may be the response to another call, as in an errgroup, and callers
// would take it for the response to this one.
func FromContext(ctx context.Context) error {
	err := ctx.Err()
	cause := context.Cause(ctx)
	if isResponse(cause) {
		cause = &maskedError{cause}
	}
	if errors.Is(cause, err) {
		return cause
	}
	return fmt.Errorf("%w: %w", err, cause)
}

func isResponse(err error) bool {
	return slices.ContainsFunc(responses, func(response error) bool { return errors.Is(err, response) })
}

// maskedError matches everything that err matches, except the responses. It has no Unwrap method, through which
// errors.Is and errors.As would find them.
type maskedError struct{ err error }

func (e *maskedError) Error() string { return e.err.Error() }

func (e *maskedError) Is(target error) bool {
	return !slices.Contains(responses, target) && errors.Is(e.err, target)
}

// WithKind returns an error with the text of err, which matches both err and kind.
func WithKind(kind, err error) error { return &kindError{kind, err} }

type kindError struct{ kind, err error }

func (e *kindError) Error() string   { return e.err.Error() }
func (e *kindError) Unwrap() []error { return []error{e.err, e.kind} }
