package sema

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/semanode/sema/internal/core/apierror"
	"github.com/semanode/sema/internal/lib/system/boottime"
	"github.com/semanode/sema/internal/lib/text/secret"
)

// acquireQueued acquires the semaphore by waiting in its queue. It also returns the time from which the
// hold's local deadline counts.
func (c *isolation) acquireQueued(ctx context.Context) (hold Info, sent boottime.Time, err error) {
	sent = boottime.Now()
	wait := func(notify func(Place)) (err error) {
		hold, err = c.svc.(Waiter).AcquireWait(ctx, c.name, c.owner, c.opts.ttl(), notify)
		return err
	}
	last, err := c.waitInQueue(wait, func() { _ = c.cleanUp(ctx, c.undoAcquire) })
	if err == nil {
		return hold, sent, nil
	}
	if last.Position != 0 {
		err = withHolder(ctx, c.name, last, err)
	}
	return Info{}, sent, fmt.Errorf("waiting for %q: %w", secret.Hide(c.name), err)
}

// waitInQueue runs wait on another goroutine, so that this one can report its progress to Notify. It returns the last
// queue position and the error of wait. If Notify panics, it cancels the call, and calls undo if wait succeeds anyway.
func (c *isolation) waitInQueue(wait func(notify func(Place)) error, undo func()) (last Place, err error) {
	result := make(chan error, 1)
	places := make(chan Place, 1)
	returned := false
	defer func() {
		if returned {
			return
		}
		c.cancel()
		if <-result == nil {
			undo()
		}
	}()
	go func() {
		result <- wait(func(p Place) {
			select {
			case <-places: // drop the outdated position
			default:
			}
			places <- p
		})
	}()
	ticker := time.NewTicker(c.opts.SleepBetweenAttempts)
	defer ticker.Stop()
	for {
		select {
		case err := <-result:
			returned = true
			return last, err
		case p := <-places:
			urgent := last.Position == 0 || (p.Deadlock == nil) != (last.Deadlock == nil)
			last = p
			if !urgent {
				continue
			}
		case <-ticker.C:
		}
		switch {
		case last.Deadlock != nil:
			c.opts.Notify(last.Deadlock.String())
		case last.Position != 0:
			c.opts.Notify(fmt.Sprintf("%s; waiting at queue position %d", describeHolder(c.name, last.Holder), last.Position))
		default:
			c.opts.Notify(fmt.Sprintf("still waiting for %q", c.name))
		}
	}
}

// acquirePolling retries Acquire until it succeeds or ctx is done. It also returns the time just before
// the successful request was sent, from which the hold's local deadline counts.
func (c *isolation) acquirePolling(ctx context.Context) (Info, boottime.Time, error) {
	var holder Info // the result of the previous try, if any
	for {
		sent := boottime.Now()
		info, err := c.svc.Acquire(ctx, c.name, c.owner, c.opts.ttl())
		if err != nil {
			if errors.Is(err, ErrOutcomeUnknown) { // release what may have been granted
				err = afterUndo(err, c.cleanUp(ctx, c.undoAcquire))
			}
			if holder.Status == OwnedBySomeoneElse {
				err = withHolder(ctx, c.name, Place{Holder: holder}, err)
			}
			return Info{}, sent, fmt.Errorf("acquire %q: %w", secret.Hide(c.name), err)
		}
		holder = info
		switch info.Status {
		case Acquired:
			return info, sent, nil
		case ForcedReleased:
			if info.Owner == "" {
				c.opts.Notify(fmt.Sprintf("reclaimed an expired lock that blocked %q; retrying now", c.name))
				break
			}
			c.opts.Notify(fmt.Sprintf("reclaimed %q from %s, which last renewed it at %s; retrying now",
				cmp.Or(info.Name, c.name), info.Owner, formatTime(info.UpdatedAt)))
		case ReleasedInTheMeanTime:
			c.opts.Notify(fmt.Sprintf("%q was released during the request; retrying now", c.name))
		case OwnedBySomeoneElse:
			text := describeHolder(c.name, info)
			if !info.ExpiresAt.IsZero() { // a reservation or a lock without a TTL has none
				text += " until at least " + formatTime(info.ExpiresAt)
			}
			c.opts.Notify(fmt.Sprintf("%s; retrying in %v", text, c.opts.SleepBetweenAttempts))
			select {
			case <-time.After(c.opts.SleepBetweenAttempts):
			case <-ctx.Done():
			}
		default:
			return Info{}, sent, fmt.Errorf("acquire %q: the service returned unknown status %v", c.name, info.Status)
		}
		if ctx.Err() != nil {
			err := apierror.WithKind(ErrNoLeader, apierror.FromContext(ctx))
			if info.Status == OwnedBySomeoneElse {
				err = withHolder(ctx, c.name, Place{Holder: info}, err)
			}
			return Info{}, sent, fmt.Errorf("waiting for %q: %w", secret.Hide(c.name), err)
		}
	}
}

// describeHolder describes what blocks an acquire of name. For a multi-lock, that may be on another name.
func describeHolder(name string, holder Info) string {
	holder.Name = cmp.Or(holder.Name, name)
	if holder.WaitingFor() != "" || holder.Limit() != nil {
		return (&HeldError{Info: holder}).Error()
	}
	return fmt.Sprintf("%q is held by %s since %s", holder.Name, holder.Owner, formatTime(holder.CreatedAt))
}

// withHolder returns an error that names the holder if the wait ended because ctx is done, and err
// otherwise. The error is a [HeldError] if the deadline of ctx has passed.
func withHolder(ctx context.Context, name string, last Place, err error) error {
	if err == nil || ctx.Err() == nil || errors.Is(err, ErrHeld) || errors.Is(err, ErrOutcomeUnknown) {
		return err
	}
	held := &HeldError{Info: last.Holder, Deadlock: last.Deadlock}
	held.Info.Name = cmp.Or(held.Info.Name, name)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		held.Cause = apierror.FromContext(ctx)
		return held
	}
	return apierror.WithKind(ErrNoLeader, fmt.Errorf("%v: %w", held, apierror.FromContext(ctx)))
}

func formatTime(t time.Time) string { return t.UTC().Format("15:04:05Z") }
