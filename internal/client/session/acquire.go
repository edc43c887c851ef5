package session

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/core/lease"
	"github.com/semanode/sema/internal/wire"
)

// Acquire implements [sema.Service]. The package documentation describes how it handles an earlier
// acquire of the same name whose outcome is unknown.
func (s *Session) Acquire(ctx context.Context, name, owner string, timeout time.Duration) (sema.Info, error) {
	if err := s.validate(name, owner, timeout); err != nil {
		return sema.Info{}, err
	}
	req := wire.AcquireRequest{Name: name, Owner: owner, Timeout: timeout, Terms: s.terms}
	a, resumed, err := s.resume(ctx, name, &req)
	if err != nil {
		return sema.Info{}, err
	}
	before := s.held(name)
	for finished := 1; ; finished++ {
		if !resumed {
			a = acquire{Attempt: s.attempts.begin(), request: req}
		}
		info, err := s.try(ctx, a, resumed)
		switch {
		case err == nil:
			a.end()
			s.recordResult(name, info, a.Attempt, before)
			return info, nil
		case errors.Is(err, sema.ErrAttemptFinished):
			a.end()
			if !a.recordFinished(finished) {
				return sema.Info{}, err
			}
			resumed = false
		case errors.Is(err, sema.ErrFull): // the rejection is in the log, so the attempt cannot be granted later
			a.end()
			return sema.Info{}, err
		case isCutoff(err): // the resumed attempt holds a lock that cannot be renewed
			if undo := s.UndoAttempt(ctx, name, a.Attempt); undo != nil {
				s.keepUnknown(name, a)
				return sema.Info{}, unknown(undoFailed(err, undo))
			}
			return sema.Info{}, err
		case resumed || errors.Is(err, sema.ErrOutcomeUnknown):
			s.keepUnknown(name, a)
			return sema.Info{}, unknown(err)
		default:
			a.end()
			return sema.Info{}, err
		}
	}
}

// isCutoff reports whether err is the rejection of a renewal after a cutoff. [sema.ErrRevoked] alone may be the
// cause of a cancellation.
func isCutoff(err error) bool {
	return errors.Is(err, sema.ErrNotHeld) && errors.Is(err, sema.ErrRevoked)
}

// try sends the attempt. If a resumed attempt turns out to hold the lock, try renews it, so that the
// TTL counts from this call. If the lock is gone by then, try returns [sema.ErrAttemptFinished].
func (s *Session) try(ctx context.Context, a acquire, resumed bool) (sema.Info, error) {
	req := a.request
	req.Attempt = a.toRequest()
	req.Retry = resumed
	info, err := s.backend.Acquire(ctx, req)
	if err == nil {
		err = checkResponse(info, false)
	}
	if err != nil || !resumed || info.Status != sema.Acquired {
		return info, err
	}
	renewed, err := s.renew(ctx, wire.TouchRequest{Name: req.Name, Token: info.Token, Attempt: s.attempts.ack(a.from)}, info.CreatedAt)
	if errors.Is(err, sema.ErrNotHeld) && !errors.Is(err, sema.ErrRevoked) {
		return sema.Info{}, sema.ErrAttemptFinished
	}
	return renewed, err
}

// checkResponse rejects a response that this version does not understand, such as one from a newer
// node. The outcome is then unknown, because a lock may have been granted. OwnedBySomeoneElse is not a
// valid response to a wait.
func checkResponse(info sema.Info, waits bool) error {
	grantWithoutToken := info.Status == sema.Acquired && info.Token == 0
	rejectedWait := info.Status == sema.OwnedBySomeoneElse && waits
	if !info.Status.Valid() || grantWithoutToken || rejectedWait {
		return &sema.OutcomeUnknownError{Cause: fmt.Errorf("unrecognized response: status %v with token %d", info.Status, info.Token)}
	}
	return nil
}

// recordResult updates the session with the response to an acquire. before is the lock that the session had when the
// acquire began.
func (s *Session) recordResult(name string, info sema.Info, by Attempt, before hold) {
	switch info.Status {
	case sema.Acquired:
		s.mu.Lock() // not through update, which allocates
		defer s.mu.Unlock()
		m := s.names[name]
		// Responses can arrive out of order, but tokens increase. They start over in a cluster that was created again,
		// so a grant also replaces one that preceded its request.
		followsHeld := m.held.by == before.by && lease.OtherGrant(before.createdAt, info.CreatedAt)
		if info.Token > m.held.token || followsHeld {
			m.held = hold{token: info.Token, createdAt: info.CreatedAt, by: by}
			s.names[name] = m
		}
	case sema.ForcedReleased:
		s.forget(name, info.Token) // the reclaimed lock may have been this session's own
	}
}

// resume returns an earlier acquire of name with an unknown outcome whose request equals same, and
// undoes all others. If same is nil, it undoes all of them. If an undo fails, the remaining acquires
// stay in the session.
func (s *Session) resume(ctx context.Context, name string, same *wire.AcquireRequest) (a acquire, found bool, err error) {
	_, open := s.takeUnknown(name)
	for i, old := range open {
		if !found && same != nil && old.request == *same {
			a = old
			found = true
			continue
		}
		if err := s.UndoAttempt(ctx, name, old.Attempt); err != nil {
			if found {
				s.keepUnknown(name, a)
			}
			s.keepUnknown(name, open[i:]...)
			return acquire{}, false, fmt.Errorf("undoing an earlier acquire of %q by %q, whose outcome is unknown: %w",
				name, old.request.Owner, err)
		}
	}
	return a, found, nil
}

// UndoAttempt releases any lock that the attempt was granted, prevents a later grant, and closes the attempt. It
// succeeds if the lock is already gone. A release by token would not be enough, because the lock would remain for
// its minimum hold time.
func (s *Session) UndoAttempt(ctx context.Context, name string, a Attempt) error {
	_, err := s.backend.Release(ctx, wire.ReleaseRequest{Name: name, Attempt: a.toRequest()})
	if err != nil && !errors.Is(err, sema.ErrNotHeld) && !errors.Is(err, sema.ErrAttemptFinished) {
		return err
	}
	a.end()
	return nil
}

// unknown makes err match [sema.ErrOutcomeUnknown].
func unknown(err error) error {
	if errors.Is(err, sema.ErrOutcomeUnknown) {
		return err
	}
	return &sema.OutcomeUnknownError{Cause: err}
}
