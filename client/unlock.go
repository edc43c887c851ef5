package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/core/apierror"
	"github.com/semanode/sema/internal/wire"
)

// An ending is a way in which a holder gives up a Lock.
type ending int

const (
	byUnlock ending = iota
	byUndo
	byDetach
)

// Unlock releases the lock and cancels its Context. It may be called more than once, and returns
// the same result once the lock is gone.
//
// An error that matches [sema.ErrLost] means that the lock had already been lost, or that it was not
// renewed in time and the cluster cannot confirm that it was still held. After any other error, the
// lock may stay held until its TTL passes, and Unlock may be called again. Unlock stops trying after
// one TTL, by which time the lock has expired. It sends no request if a renewal has shown that the lock is gone,
// or that its token belongs to another grant.
//
// After a revocation or the maximum hold time, Unlock releases the lock as usual. It returns nil if the
// lock was still held, which means that the work has not overlapped with the next holder's.
//
// If AtLeast was set, the lock stays in place until the minimum hold time has passed. Unlock does
// not wait for that. If the work never began, call [Lock.Undo] instead.
//
// Unlock releases the lock even if ctx is done, for example because an HTTP client has
// disconnected. In that case it tries for up to 5 s in total. A plain deferred call is therefore
// enough:
//
//	defer lock.Unlock(ctx)
func (l *Lock) Unlock(ctx context.Context) error { return l.end(ctx, byUnlock) }

// Undo is like Unlock for a lock under which no work has begun. It frees the lock at once, even if
// AtLeast was set, so that another client can do the work. Undo succeeds if the lock was already lost.
//
// The first call of Unlock or Undo decides how the lock ends, and later calls of either repeat it.
// A deferred Unlock is therefore harmless after Undo, and Undo cannot shorten the minimum hold time
// after Unlock.
//
// On a lock from [Client.Resume], Undo only stops the renewal, because earlier steps have worked under the lock.
func (l *Lock) Undo(ctx context.Context) error { return l.end(ctx, byUndo) }

// end implements Unlock, Undo and Detach.
func (l *Lock) end(ctx context.Context, requested ending) error {
	l.decided.Do(func() { l.ending = requested })
	l.stopRenewing() // even if the release fails
	l.marked.Stop()
	switch {
	case requested == byDetach && l.ending != byDetach:
		return fmt.Errorf("detach %q after Unlock or Undo: %w", l.Name(), sema.ErrNotHeld)
	case requested != byDetach && l.ending == byDetach:
		return nil
	case l.ending == byUndo && l.resumed:
		return nil
	}
	return l.finish(ctx)
}

// finish makes the last request for the lock. If ctx is done first, it continues for a short time.
func (l *Lock) finish(ctx context.Context) error {
	began := time.Now()
	var firstErr error
	if ctx.Err() == nil {
		done, err := l.tryToFinish(ctx)
		if done || ctx.Err() == nil {
			return err
		}
		firstErr = err
	}
	limit := retry.CleanupTimeout - time.Since(began)
	if l.ending != byUndo { // an undo is useful even after the TTL, because the minimum hold time may be longer
		limit = min(limit, time.Until(l.Deadline()))
	}
	own, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	done, err := l.tryToFinish(own)
	if done {
		return err
	}
	// The continuation may have had no time to try a node, and cannot rule out that the first request was applied.
	if firstErr != nil && errors.Is(err, sema.ErrNoLeader) && !triedNoNode(firstErr) {
		err = firstErr
	}
	return apierror.WithKind(apierror.FromContext(ctx), err)
}

// reportsLoss reports whether err, the result of a call with ctx, means that the call's own lock was lost. A canceled
// call also matches [sema.ErrLost] if the cause is the loss of an enclosing lock.
func reportsLoss(ctx context.Context, err error) bool {
	canceled := ctx.Err() != nil && errors.Is(err, ctx.Err())
	return errors.Is(err, sema.ErrLost) && !canceled
}

func triedNoNode(err error) bool {
	noLeader, ok := errors.AsType[*NoLeaderError](err)
	return ok && len(noLeader.Endpoints) == 0
}

// tryToFinish releases, undoes or detaches the lock, and retries until ctx is done. It reports whether the result is final.
func (l *Lock) tryToFinish(ctx context.Context) (done bool, err error) {
	if !l.beginUnlock(ctx) {
		return false, fmt.Errorf("unlock %q: %w", l.Name(), apierror.WithKind(sema.ErrNoLeader, apierror.FromContext(ctx)))
	}
	defer func() { <-l.unlocking }()
	if l.unlocked {
		return true, l.result
	}
	if l.ending == byDetach {
		return l.detach(ctx)
	}
	if gone := l.lease.Gone(); gone != nil { // a release could free another client's lock with the same token
		maybeReleased := l.releaseUnknown && !l.lease.Lost() // the renewal may have arrived after an earlier release
		if l.ending == byUnlock && !maybeReleased {
			l.result = fmt.Errorf("%w: %q (token %d) was no longer held at unlock", gone, l.Name(), l.Token())
		}
		l.unlocked = true
		return true, l.result
	}
	if l.ending == byUndo {
		ctx, cancel := context.WithTimeout(ctx, max(l.info.Timeout, retry.CleanupTimeout))
		defer cancel()
		if err := l.client.session.UndoAttempt(ctx, l.Name(), l.attempt); err != nil {
			return false, fmt.Errorf("undo %q: %w", l.Name(), err)
		}
		l.unlocked = true
		return true, nil
	}
	ctx, cancel := context.WithTimeout(ctx, l.info.Timeout)
	defer cancel()
	released, maybeApplied, err := l.client.caller.ReleaseRaw(ctx, wire.ReleaseRequest{Name: l.Name(), Token: l.Token()})
	switch {
	case err != nil && !errors.Is(err, sema.ErrNotHeld):
		l.releaseUnknown = l.releaseUnknown || errors.Is(err, sema.ErrOutcomeUnknown)
		return false, fmt.Errorf("unlock %q: %w", l.Name(), err)
	case err == nil && released:
	case !maybeApplied && !l.releaseUnknown:
		l.result = fmt.Errorf("%w: %q (token %d) was no longer held at unlock", sema.ErrLost, l.Name(), l.Token())
	case l.lease.Lost(): // an earlier try may have released the lock, but so may another client after it expired
		l.result = fmt.Errorf("%w: %q (token %d) could not be renewed and was no longer held at unlock", sema.ErrLost, l.Name(), l.Token())
	}
	l.unlocked = true
	return true, l.result
}

// beginUnlock locks l.unlocking. It fails only if it has to wait for another call and ctx is done.
func (l *Lock) beginUnlock(ctx context.Context) (ok bool) {
	select {
	case l.unlocking <- struct{}{}:
		return true
	default:
	}
	select {
	case l.unlocking <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}
