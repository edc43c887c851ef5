package session

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// Release implements [sema.Service]. It releases everything that this session holds, or may hold, under
// the name: it undoes acquires with an unknown outcome, and releases the lock by its token. Anything
// that it fails to release is kept for the next call. If it succeeds only in part, the outcome is
// unknown.
//
// If an earlier release of the same lock had an unknown outcome, "not held" counts as success, because
// that release most likely took effect. The exception is a lock that a renewal has found lost in
// between. There is nothing to release then, and the result only indicates whether another client holds
// the semaphore.
func (s *Session) Release(ctx context.Context, name string) error {
	done := ctx.Err()
	_, err := s.End(ctx, name)
	if done != nil && errors.Is(err, done) {
		return fmt.Errorf("%w (the context was done before Release was called: use context.WithoutCancel)", err)
	}
	return err
}

// End is like Release, but also reports whether the lock was still held. [sema.Isolate] needs this on a node,
// because another client may have acquired and released the semaphore in the meantime.
func (s *Session) End(ctx context.Context, name string) (wasHeld bool, err error) {
	return s.end(ctx, name, s.release)
}

// Undo is like Release for a lock that was never used. It frees the lock immediately, regardless of its
// minimum hold time.
func (s *Session) Undo(ctx context.Context, name string) error {
	_, err := s.end(ctx, name, s.undoHold)
	return err
}

// end undoes the acquires with an unknown outcome, and then calls endHold for the lock.
func (s *Session) end(ctx context.Context, name string,
	endHold func(context.Context, string, hold) (bool, error)) (wasHeld bool, err error) {
	if err := sema.ValidateName(name); err != nil {
		return false, err
	}
	name = s.firstName(name)
	held, open := s.takeUnknown(name)
	var errs []error
	done := false // at least one step succeeded
	for _, a := range open {
		if err := s.UndoAttempt(ctx, name, a.Attempt); err != nil {
			s.keepUnknown(name, a)
			errs = append(errs, err)
		} else {
			done = true
		}
	}
	if held.token != 0 || len(open) == 0 {
		if wasHeld, err = endHold(ctx, name, held); err != nil {
			errs = append(errs, err)
		} else {
			done = true
		}
	}
	err = errors.Join(errs...)
	if len(errs) == 1 {
		err = errs[0]
	}
	if done && err != nil && !errors.Is(err, sema.ErrNotHeld) {
		return wasHeld, &sema.OutcomeUnknownError{Cause: err} // not a definite failure, because part of it took effect
	}
	return wasHeld, err
}

// release releases the lock by its token. Without a lock, the request checks whether another client
// holds the semaphore.
func (s *Session) release(ctx context.Context, name string, held hold) (wasHeld bool, err error) {
	released, err := s.backend.Release(ctx, wire.ReleaseRequest{Name: name, Token: held.token, Attempt: s.attempts.ack(held.by.from)})
	switch {
	case err == nil && released && s.terms != nil && s.terms.AtLeast > 0:
		s.markReleasing(name, held.token) // the lock may remain for its minimum hold time, and releasing it again must succeed
		time.AfterFunc(s.terms.AtLeast, func() { s.forget(name, held.token) })
	case err == nil:
		s.forget(name, held.token)
	case errors.Is(err, sema.ErrNotHeld):
		s.forget(name, held.token)
		if held.releasing {
			err = nil
		}
	case errors.Is(err, sema.ErrOutcomeUnknown):
		s.markReleasing(name, held.token)
	}
	return err == nil && (released || held.releasing), err
}

// undoHold undoes the attempt that acquired the lock.
func (s *Session) undoHold(ctx context.Context, name string, held hold) (wasHeld bool, err error) {
	if held.token == 0 {
		return false, nil
	}
	if err := s.UndoAttempt(ctx, name, held.by); err != nil {
		if errors.Is(err, sema.ErrOutcomeUnknown) {
			s.markReleasing(name, held.token)
		}
		return false, err
	}
	s.forget(name, held.token)
	return true, nil
}
