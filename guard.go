package sema

import (
	"context"
	"errors"
	"time"

	"github.com/semanode/sema/internal/host/boottime"
	"github.com/semanode/sema/internal/lease"
)

// DriftMargin returns how long before the end of the TTL a holder must consider its lock lost. The
// margin is 1% of the TTL, for clocks that run at different rates (a bad crystal is off by 0.02%),
// plus 10 ms for scheduling delays.
//
// The margin does not cover clocks that NTP slews. On Linux, Sema measures TTLs with a clock that
// is never slewed. For other systems, see "Clocks" in docs/operations.md.
func DriftMargin(timeout time.Duration) time.Duration {
	return timeout/100 + 10*time.Millisecond
}

// holdGuard renews one hold. Its lease ends with cause ErrLost when the hold is lost, or at the
// local deadline: the time just before the last successful request was sent, plus the timeout, less
// the margin. The cluster counts from a later time, so nobody else can hold before that.
type holdGuard struct {
	*lease.Lease
	stop context.CancelFunc // stops the touches
	done chan struct{}      // closed when the goroutine has ended
}

// guard starts a holdGuard, with one goroutine. The caller has to call end.
func guard(ctx context.Context, svc Service, hold Info, sent boottime.Time) *holdGuard {
	g := &holdGuard{
		Lease: lease.New(ctx, sent, hold.Timeout-DriftMargin(hold.Timeout), ErrLost),
		done:  make(chan struct{}),
	}
	touching, stop := context.WithCancel(context.WithoutCancel(ctx))
	g.stop = stop
	go g.run(touching, svc, hold)
	return g
}

// end stops the guard and reports whether the hold was lost before.
func (g *holdGuard) end() (lost bool) {
	g.stop()
	<-g.done
	return g.Drop()
}

func (g *holdGuard) run(ctx context.Context, svc Service, hold Info) {
	defer close(g.done)
	next := time.NewTimer(hold.Timeout / 3)
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-next.C:
		}
		sent := boottime.Now()
		switch err := touch(ctx, svc, hold, g.Sent().Until(hold.Timeout-DriftMargin(hold.Timeout))); {
		case err == nil:
			if !g.Extend(sent) {
				return // a late answer does not revive a lost hold
			}
			next.Reset(sent.Until(hold.Timeout / 3)) // a slow answer has used up some of it
		case errors.Is(err, ErrNotHeld):
			g.Lose()
			return
		case g.Lost():
			return
		default: // no answer; the lease limits how long to retry
			next.Reset(hold.Timeout / 20)
		}
	}
}

// touch sends one touch, with a time limit. If svc has acquired the name again, it touches the new
// hold; then the given one has ended.
func touch(ctx context.Context, svc Service, hold Info, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	touched, err := svc.Touch(ctx, hold.Name)
	if err == nil && touched.Token != hold.Token {
		return ErrNotHeld
	}
	return err
}
