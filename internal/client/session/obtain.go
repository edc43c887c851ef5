package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/core/apierror"
	"github.com/semanode/sema/internal/core/lease"
	"github.com/semanode/sema/internal/core/nesting"
	"github.com/semanode/sema/internal/lib/system/boottime"
	"github.com/semanode/sema/internal/wire"
)

// undoContext returns the context for undoing an acquire. It is independent of ctx, which may be done. If the undo
// fails, the cluster cancels the acquire later.
func undoContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), retry.CleanupTimeout)
}

// ObtainRequest is the request of [Session.Obtain].
type ObtainRequest struct {
	wire.AcquireRequest // Attempt and Retry are ignored
	// Wait makes the call wait in the queue while another client holds the semaphore.
	Wait bool
	// OnPosition, if set, is called with the initial queue position and, if Positions is set, with each
	// change. It runs on a goroutine that belongs to the call.
	OnPosition func(sema.Place)
	// Keep, if set, starts the renewals of a grant. It is called before a slow grant is confirmed, so that a slow
	// confirmation does not delay them. If the confirmation fails, Obtain calls stop.
	Keep func(Granted) (stop func())
}

// Granted is the result of [Session.Obtain]. The Session does not track the lock.
type Granted struct {
	Info sema.Info // its Status is Acquired
	// Sent is the time just before the last request that confirmed the lock was sent. The cluster
	// cannot have started the TTL any earlier.
	Sent    boottime.Time
	Attempt Attempt // the acquire that was granted the lock
}

// AcquireWait implements [sema.Waiter]. It first undoes earlier acquires of name with an unknown
// outcome, because it could otherwise wait for its own caller's lock.
func (s *Session) AcquireWait(ctx context.Context, name, owner string, timeout time.Duration,
	onPosition func(sema.Place)) (sema.Info, error) {
	if err := s.validate(name, owner, timeout); err != nil {
		return sema.Info{}, err
	}
	if _, _, err := s.resume(ctx, name, nil); err != nil {
		return sema.Info{}, err
	}
	before := s.held(name)
	granted, err := s.obtain(ctx, ObtainRequest{Wait: true, OnPosition: onPosition,
		AcquireRequest: wire.AcquireRequest{Name: name, Owner: owner, Timeout: timeout, Positions: onPosition != nil, Terms: s.terms}})
	if err != nil {
		return sema.Info{}, err
	}
	s.recordResult(name, granted.Info, granted.Attempt, before)
	return granted.Info, nil
}

// Obtain acquires a lock. If it fails, it removes its waiter or releases its lock, even if ctx is done.
// If that cleanup also fails, the error matches [sema.ErrOutcomeUnknown]; the cluster then removes the
// waiter itself, or the lock expires. After a slow acquire, Obtain renews the lock so that most of its
// TTL remains. If that fails with a [sema.CutoffError], Obtain undoes the acquire and returns the error.
//
// The error is a [sema.HeldError] if another client holds the semaphore, and either the request does
// not wait or the deadline of ctx passes. If ctx is done for any other reason, the error matches
// [sema.ErrNoLeader] and the result of [apierror.FromContext].
func (s *Session) Obtain(ctx context.Context, req ObtainRequest) (Granted, error) {
	for {
		granted, err := s.obtain(ctx, req)
		if err != nil {
			return granted, err
		}
		slow := granted.Sent.Elapsed() >= req.Timeout/3
		stop := func() {}
		if slow {
			granted.Sent = boottime.Now()
		}
		if req.Keep != nil {
			stop = req.Keep(granted)
		}
		if slow {
			err = s.refresh(ctx, &granted)
		}
		if err == nil {
			return granted, nil
		}
		switch stop(); {
		case !errors.Is(err, sema.ErrNotHeld), errors.Is(err, sema.ErrRevoked): // the remaining TTL is unknown
			return Granted{}, s.Abandon(ctx, granted, err)
		case ctx.Err() != nil:
			return Granted{}, canceled(ctx)
		}
	}
}

// refresh renews a lock, which restarts its TTL.
func (s *Session) refresh(ctx context.Context, hold *Granted) error {
	ctx, cancel := context.WithTimeout(lease.WithTTL(ctx, hold.Info.Timeout), hold.Info.Timeout)
	defer cancel()
	req := wire.TouchRequest{Name: hold.Info.Name, Token: hold.Info.Token, Attempt: s.waits.ack(hold.Attempt.from)}
	info, err := s.renew(ctx, req, hold.Info.CreatedAt)
	if err == nil {
		hold.Info = info
	}
	return err
}

// Abandon undoes the acquire of a lock that will not be used, and returns the error for the acquire's
// caller. That is cause if the undo succeeds, and "outcome unknown" otherwise.
func (s *Session) Abandon(ctx context.Context, hold Granted, cause error) error {
	undoCtx, cancel := undoContext(ctx)
	defer cancel()
	if err := s.UndoAttempt(undoCtx, hold.Info.Name, hold.Attempt); err != nil {
		s.continueUndo(ctx, hold.Info.Name, hold.Attempt, hold.Info.Sharing().AtLeast)
		return unknown(fmt.Errorf("%q was acquired but cannot be used (%w), and releasing it failed: %w", hold.Info.Name, cause, err))
	}
	if errors.Is(cause, sema.ErrOutcomeUnknown) {
		return definiteFailure(ctx, cause)
	}
	return cause
}

// obtain makes attempts until one has a final result.
func (s *Session) obtain(ctx context.Context, req ObtainRequest) (Granted, error) {
	if err := sema.Validate(req.Name, req.Owner, req.Timeout); err != nil {
		return Granted{}, err
	}
	for finished := 0; ; {
		sent := boottime.Now()
		info, by, err := s.attempt(ctx, req)
		switch {
		case errors.Is(err, sema.ErrAttemptFinished):
			finished++
			if !by.recordFinished(finished) {
				return Granted{}, err
			}
		case err != nil:
			return Granted{}, err
		case info.Status == sema.Acquired:
			return Granted{info, sent, by}, nil
		case info.Status == sema.OwnedBySomeoneElse && !req.Wait:
			return Granted{}, &sema.HeldError{Info: info}
		}
		if ctx.Err() != nil {
			return Granted{}, canceled(ctx)
		}
	}
}

// attempt makes one attempt, and undoes it if its outcome is unknown. Waits use separate client IDs,
// because they can stay open for a long time.
func (s *Session) attempt(ctx context.Context, want ObtainRequest) (sema.Info, Attempt, error) {
	pool := s.attempts
	if want.Wait {
		pool = s.waits
	}
	a := pool.begin()
	defer a.end()
	req := want.AcquireRequest
	req.Attempt = a.toRequest()
	if want.Wait && req.Terms != nil && req.Terms.Also.Len() > 0 {
		req.Positions = true // they identify the blocking name, which changes during the wait
	}
	var info sema.Info
	var err error
	var last sema.Place
	if want.Wait {
		req.Under = nesting.Of(ctx)
		info, err = s.backend.Wait(ctx, req, func(p sema.Place) {
			last = p
			if want.OnPosition != nil {
				want.OnPosition(p)
			}
		})
	} else {
		info, err = s.backend.Acquire(ctx, req)
	}
	if err == nil {
		err = checkResponse(info, want.Wait)
	}
	if !errors.Is(err, sema.ErrOutcomeUnknown) {
		return info, a, err
	}
	undoCtx, cancel := undoContext(ctx)
	defer cancel()
	if undo := s.UndoAttempt(undoCtx, want.Name, a); undo != nil {
		if req.Terms != nil {
			s.continueUndo(ctx, want.Name, a, req.Terms.AtLeast)
		}
		return sema.Info{}, Attempt{}, undoFailed(err, undo)
	}
	return sema.Info{}, Attempt{}, s.giveUpError(ctx, undoCtx, req, last, definiteFailure(ctx, err))
}

// undoFailed returns the error for an acquire that could not be undone.
func undoFailed(err, undo error) error {
	if errors.Is(undo, sema.ErrNoLeader) { // the caller would conclude that the acquire had no effect
		undo = errors.New(undo.Error())
	}
	return fmt.Errorf("%w (undoing the acquire also failed: %w)", err, undo)
}

// giveUpError returns the error for a caller that did not get the lock. If ctx is done, the error names
// the holder where possible; otherwise it is cause. last is the last known queue position, or zero.
func (s *Session) giveUpError(ctx, lookupCtx context.Context, req wire.AcquireRequest, last sema.Place, cause error) error {
	late := errors.Is(ctx.Err(), context.DeadlineExceeded)
	holder := last.Holder
	known := last.Position != 0
	// Without Positions, only the initial position was reported, so the holder may have changed. A
	// holder without a token means that this caller may not read the name, so a Get would not help.
	mayHaveChanged := !req.Positions && (holder.Token != 0 || holder.WaitingFor() != "")
	if late && (!known || mayHaveChanged) {
		if now, found := s.findHolder(lookupCtx, req); found {
			holder = now
			known = true
		}
	}
	if ctx.Err() == nil || !known {
		return cause
	}
	holder.Name = cmp.Or(holder.Name, req.Name)
	if late {
		return &sema.HeldError{Info: holder, Cause: apierror.FromContext(ctx), Deadlock: last.Deadlock}
	}
	held := &sema.HeldError{Info: holder, Deadlock: last.Deadlock}
	return apierror.WithKind(sema.ErrNoLeader, fmt.Errorf("%v: %w", held, apierror.FromContext(ctx)))
}

// findHolder describes the first name of req that is not free.
func (s *Session) findHolder(ctx context.Context, req wire.AcquireRequest) (holder sema.Info, found bool) {
	names := []string{req.Name}
	if req.Terms != nil {
		for p := range req.Terms.Also.All() {
			names = append(names, p.Name)
		}
	}
	for _, name := range names {
		if got, err := s.backend.Get(ctx, sema.GetRequest{Name: name}); !errors.Is(err, sema.ErrNotFound) {
			s.SetStatus(&got.Info)
			return got.Info, err == nil
		}
	}
	return sema.Info{}, false
}

// definiteFailure converts the "outcome unknown" error of an attempt that has since been undone into a
// definite failure. It keeps the original cause if that is useful to the caller.
func definiteFailure(ctx context.Context, err error) error {
	var unknown *sema.OutcomeUnknownError
	switch {
	case !errors.As(err, &unknown) || unknown.Cause == nil || errors.Is(unknown.Cause, sema.ErrOutcomeUnknown):
		return apierror.WithKind(sema.ErrNoLeader,
			errors.New("acquire abandoned: the response was lost, and any lock that it granted was released"))
	case apierror.Documented(unknown.Cause):
		return unknown.Cause
	case ctx.Err() != nil && !errors.Is(unknown.Cause, ctx.Err()):
		return canceled(ctx)
	}
	return apierror.WithKind(sema.ErrNoLeader, unknown.Cause)
}

// canceled returns the error for a caller whose context is done and that left nothing behind.
func canceled(ctx context.Context) error {
	return apierror.WithKind(sema.ErrNoLeader, apierror.FromContext(ctx))
}
