package sema

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/semanode/sema/internal/host/boottime"
	"github.com/semanode/sema/internal/lease"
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

// holdGuard renews one hold. Its lease is canceled with cause ErrLost when the hold is lost or the
// local deadline passes. That deadline is the time just before the last successful request was sent,
// plus the TTL, minus [DriftMargin]. The cluster counts the TTL from a later time, so no other client
// can acquire the lock before then. A [Cutoff] only interrupts the lease: it cancels the context, and
// renewals continue until the cluster rejects them.
type holdGuard struct {
	*lease.Lease
	stop func() // stops the renewals
}

// keeper is a [Service] that may have a renewer of its own, as Sema's client does. Keep returns nil if it has none.
type keeper interface {
	Keep(hold Info, l *lease.Lease) (stop func())
}

// guard starts renewing a hold, with the renewer of svc or else in a new goroutine. The caller must call end.
func guard(ctx context.Context, svc Service, hold Info, sent boottime.Time) *holdGuard {
	g := &holdGuard{Lease: lease.New(ctx, sent, hold.Timeout-DriftMargin(hold.Timeout), ErrLost)}
	g.observe(hold.Cutoff())
	if k, ok := svc.(keeper); ok {
		g.stop = k.Keep(hold, g.Lease)
	}
	if g.stop == nil {
		ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
		var running sync.WaitGroup
		running.Go(func() { g.run(ctx, svc, hold) })
		g.stop = func() { cancel(); running.Wait() }
	}
	return g
}

// observe schedules the end of the work for a cutoff that a response has just reported.
func (g *holdGuard) observe(c Cutoff) {
	switch c.Reason {
	case 0:
	case MaxHoldTime:
		g.Interrupt(c.In, ErrMaxHoldTime)
	default: // the grace period is for stopping the work
		g.Interrupt(0, ErrRevoked)
	}
}

// end stops the renewals and reports whether the hold had been lost.
func (g *holdGuard) end() (lost bool) {
	g.stop()
	return g.Drop()
}

func (g *holdGuard) run(ctx context.Context, svc Service, hold Info) {
	next := time.NewTimer(max(g.Sent().Until(hold.Timeout/3), hold.Timeout/20)) // a renewal may just have failed
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-next.C:
		}
		sent := boottime.Now()
		switch cutoff, err := touch(ctx, svc, hold, g.Sent().Until(hold.Timeout-DriftMargin(hold.Timeout))); {
		case err == nil:
			if !g.Extend(sent) {
				return // a late response does not revive a lost hold
			}
			g.observe(cutoff)
			next.Reset(sent.Until(hold.Timeout / 3)) // the interval counts from the request, not the response
		case errors.Is(err, ErrRevoked): // the lease remains valid until its deadline
			g.observe(cutoff)
			return
		case errors.Is(err, lease.ErrOtherGrant): // Sema's own services compare the creation times
			g.MarkGone(fmt.Errorf("%w: %w", ErrLost, lease.ErrOtherGrant))
			return
		case errors.Is(err, ErrNotHeld):
			g.Lose()
			return
		case g.Lost():
			return
		default: // transient failure; retry until the lease expires
			next.Reset(hold.Timeout / 20)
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
