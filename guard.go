package sema

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/semanode/sema/internal/core/lease"
	"github.com/semanode/sema/internal/core/lease/autorenew"
	"github.com/semanode/sema/internal/core/nesting"
	"github.com/semanode/sema/internal/lib/system/boottime"
)

// DriftMargin returns how long before the end of the TTL a holder must consider its lock lost. The
// margin is 1% of the TTL, for clocks that run at different rates (a bad crystal is off by 0.02%),
// plus 10 ms for scheduling delays.
//
// The margin does not cover clocks that NTP slews. On Linux and macOS, Sema measures TTLs with a clock that
// is never slewed. For other systems, see "Clocks" in docs/operating/operations.md.
func DriftMargin(timeout time.Duration) time.Duration {
	return timeout/100 + 10*time.Millisecond
}

// lockWithService acquires and renews the lock with the plain calls of the Service.
func (c *isolation) lockWithService(ctx context.Context) (Info, lease.Held, error) {
	acquire := c.acquirePolling
	next := "retrying now"
	if _, ok := c.svc.(Waiter); ok {
		acquire = c.acquireQueued
		next = "waiting again"
	}
	marked, mark := autorenew.WithMark(ctx)
	for {
		hold, sent, err := acquire(marked)
		if err != nil {
			return Info{}, nil, err
		}
		if sent.Elapsed() >= hold.Timeout/3 { // it may have been granted long ago, but the work needs most of the TTL
			sent = boottime.Now()
			var cutoff Cutoff
			cutoff, err = touch(ctx, c.svc, hold, hold.Timeout)
			hold.SetCutoff(cutoff)
		}
		failure := "was acquired at an unknown time and could not be renewed"
		switch {
		case err == nil:
			return hold, c.guard(ctx, hold, sent, mark), nil
		case errors.Is(err, ErrRevoked):
			failure = "was acquired but the work did not start"
		case errors.Is(err, ErrNotHeld):
			c.opts.Notify(fmt.Sprintf("%q was acquired but lost before the response arrived; %s", c.name, next))
			continue
		}
		return Info{}, nil, fmt.Errorf("%q %s: %w", c.name, failure, afterUndo(err, c.cleanUp(ctx, c.undoAcquire)))
	}
}

// undoAcquire removes any lock that the Service has or may have on the name.
func (c *isolation) undoAcquire(ctx context.Context) error {
	undo := c.svc.Release
	if own, ok := c.svc.(ownService); ok {
		undo = own.Undo
	}
	if err := undo(ctx, c.name); !errors.Is(err, ErrNotHeld) {
		return err
	}
	return nil
}

// holdGuard is the [lease.Held] of a Service that is not a client. Its lease is canceled with cause ErrLost when the
// hold is lost or the local deadline passes. That deadline is the time just before the last successful request was sent,
// plus the TTL, minus [DriftMargin]. The cluster counts the TTL from a later time, so no other client
// can acquire the lock before then. A [Cutoff] only interrupts the lease: it cancels the context, and
// renewals continue until the cluster rejects them.
type holdGuard struct {
	call  *isolation
	hold  Info
	lease *lease.Lease
	stop  func() // stops the renewals and drops the lease
}

// guard starts renewing a hold in a new goroutine.
func (c *isolation) guard(ctx context.Context, hold Info, sent boottime.Time, mark *autorenew.Mark) *holdGuard {
	g := &holdGuard{call: c, hold: hold, lease: lease.New(ctx, sent, hold.Timeout-DriftMargin(hold.Timeout), ErrLost)}
	g.observe(hold.Cutoff())
	mark.Bind(g.lease)
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	running.Go(func() { g.run(ctx) })
	g.stop = func() {
		mark.Stop()
		cancel()
		running.Wait()
		g.lease.Drop()
	}
	return g
}

func (g *holdGuard) Lease() *lease.Lease { return g.lease }

func (g *holdGuard) Context() context.Context {
	return nesting.With(g.lease.Context(), nesting.Lock{Name: g.call.name, Token: g.hold.Token, Owner: g.call.owner})
}

func (g *holdGuard) Unlock(ctx context.Context) (err error) {
	g.stop()
	if gone := g.lease.Gone(); gone != nil { // a release could free another client's lock with the same token
		return gone
	}
	wasHeld := true // Release also succeeds if the semaphore is free
	if own, ok := g.call.svc.(ownService); ok {
		wasHeld, err = own.End(ctx, g.call.name)
	} else {
		err = g.call.svc.Release(ctx, g.call.name)
	}
	wasFree := err == nil && !wasHeld
	if wasFree || errors.Is(err, ErrNotHeld) {
		return ErrLost
	}
	return err
}

func (g *holdGuard) Undo(ctx context.Context) error {
	g.stop()
	if g.lease.Gone() != nil {
		return nil
	}
	return g.call.undoAcquire(ctx)
}

// observe schedules the end of the work for a cutoff that a response has just reported.
func (g *holdGuard) observe(c Cutoff) {
	switch c.Reason {
	case 0:
	case MaxHoldTime:
		g.lease.Interrupt(c.In, ErrMaxHoldTime)
	default: // the grace period is for stopping the work
		g.lease.Interrupt(0, ErrRevoked)
	}
}

// run renews the hold until ctx is done or no renewal can succeed.
func (g *holdGuard) run(ctx context.Context) {
	ttl := g.hold.Timeout
	next := time.NewTimer(g.lease.Sent().Until(ttl / 3))
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-next.C:
		}
		if g.lease.Lost() {
			return
		}
		sent := boottime.Now()
		switch cutoff, err := touch(ctx, g.call.svc, g.hold, g.lease.Sent().Until(g.lease.ValidFor())); {
		case err == nil:
			if !g.lease.Extend(sent) {
				return // a late response does not revive a lost hold
			}
			g.observe(cutoff)
			next.Reset(sent.Until(ttl / 3)) // the interval counts from the request, not the response
		case errors.Is(err, ErrRevoked): // the lease remains valid until its deadline
			g.observe(cutoff)
			return
		case errors.Is(err, lease.ErrOtherGrant): // Sema's own services compare the creation times
			g.lease.MarkGone(fmt.Errorf("%w: %w", ErrLost, lease.ErrOtherGrant))
			return
		case errors.Is(err, ErrNotHeld):
			g.lease.Lose()
			return
		default: // transient failure; retry until the lease expires
			if errors.Is(err, ErrUnauthenticated) || errors.Is(err, ErrDenied) {
				g.lease.NoteRejection(err)
			}
			next.Reset(ttl / 20)
		}
	}
}

// touch renews the hold once, within a time limit. It returns the hold's cutoff, also if that is why the
// renewal failed. If svc has acquired the name again, the renewal applies to the new hold, so touch
// returns ErrNotHeld.
func touch(ctx context.Context, svc Service, hold Info, limit time.Duration) (Cutoff, error) {
	ctx, cancel := context.WithTimeout(lease.WithTTL(ctx, hold.Timeout), limit)
	defer cancel()
	touched, err := svc.Touch(ctx, hold.Name)
	switch {
	case errors.Is(err, ErrMaxHoldTime):
		return Cutoff{Reason: MaxHoldTime}, err
	case errors.Is(err, ErrRevoked):
		return Cutoff{Reason: Revoked}, err
	case err == nil && touched.Token != hold.Token:
		return Cutoff{}, ErrNotHeld
	}
	return touched.Cutoff(), err
}
