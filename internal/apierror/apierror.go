// Package apierror maps errors to the sentinel errors that package sema documents. Callers rely on
// every error from a client matching one of them with errors.Is, regardless of its text.
package apierror

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// documented is set once, when package sema is initialized.
var documented []error

// Register sets the documented errors. Package sema calls it, because importing sema here would create
// a cycle.
func Register(errs ...error) { documented = errs }

// All returns the documented errors.
func All() []error { return slices.Clone(documented) }

// Documented reports whether err matches a documented error.
func Documented(err error) bool {
	return slices.ContainsFunc(documented, func(c error) bool { return errors.Is(err, c) })
}

// FromContext returns the reason why ctx is done. The error matches both ctx.Err() and the cancellation
// cause, if any.
func FromContext(ctx context.Context) error {
	err := ctx.Err()
	cause := context.Cause(ctx)
	if errors.Is(cause, err) {
		return cause
	}
	return fmt.Errorf("%w: %w", err, cause)
}

// WithKind returns an error with the text of err, which matches both err and kind.
func WithKind(kind, err error) error { return &kindError{kind, err} }

type kindError struct{ kind, err error }

func (e *kindError) Error() string   { return e.err.Error() }
func (e *kindError) Unwrap() []error { return []error{e.err, e.kind} }
