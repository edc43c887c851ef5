package lease_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/internal/core/lease"
	"github.com/semanode/sema/internal/lib/system/boottime"
	"github.com/semanode/sema/internal/testutil"
)

var errLost = errors.New("lost")

func TestLeaseExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := lease.New(t.Context(), boottime.Now(), time.Second, errLost)
		time.Sleep(900 * time.Millisecond)
		if err := l.Context().Err(); err != nil {
			t.Fatalf("after 0.9 s of 1 s: %v", err)
		}
		<-l.Context().Done()
		if cause := context.Cause(l.Context()); cause != errLost || !l.Lost() {
			t.Fatalf("ended with %v, lost %v", cause, l.Lost())
		}
	})
}

func TestExtend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := lease.New(t.Context(), boottime.Now(), time.Second, errLost)
		began := time.Now()
		time.Sleep(900 * time.Millisecond)
		early := boottime.Now()
		if !l.Extend(early) {
			t.Fatal("Extend = false before expiry")
		}
		<-l.Context().Done()
		if d := time.Since(began); d < 1890*time.Millisecond || d > 1910*time.Millisecond {
			t.Fatalf("ended after %v, want 1.9 s", d)
		}
		if l.Extend(boottime.Now()) || l.Context().Err() == nil {
			t.Fatal("Extend revived an expired lease")
		}
	})
}

func TestExtendNeverShortens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := boottime.Now()
		time.Sleep(500 * time.Millisecond)
		l := lease.New(t.Context(), boottime.Now(), time.Second, errLost)
		if !l.Extend(first) {
			t.Fatal("Extend = false before expiry")
		}
		time.Sleep(900 * time.Millisecond)
		if err := l.Context().Err(); err != nil {
			t.Fatalf("ended early: %v", err)
		}
		l.Drop()
	})
}

// Err and Done check the clocks, so they report the end even if the timer has not fired yet, as
// after a pause of the process.
func TestEndIsSeenBeforeTheTimerFires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sent := boottime.Now()
		time.Sleep(time.Hour)
		checks := map[string]func(ctx context.Context) bool{
			"Err": func(ctx context.Context) bool { return ctx.Err() != nil },
			"Done": func(ctx context.Context) bool {
				select {
				case <-ctx.Done():
					return true
				default:
					return false
				}
			},
			"a child's Err": func(ctx context.Context) bool {
				child, cancel := context.WithCancel(ctx)
				defer cancel()
				return child.Err() != nil && context.Cause(child) == errLost
			},
		}
		for name, ended := range checks {
			l := lease.New(t.Context(), sent, time.Second, errLost) // its timer has not fired yet
			if !ended(l.Context()) {
				t.Errorf("%s does not report the expiry", name)
			}
			l.Drop()
		}
	})
}

func TestDropIsNotALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := lease.New(t.Context(), boottime.Now(), time.Second, errLost)
		if l.Drop() || context.Cause(l.Context()) != context.Canceled {
			t.Fatalf("cause after Drop = %v, want Canceled and no loss", context.Cause(l.Context()))
		}
		l.Lose()
		if l.Lost() {
			t.Fatal("Lost = true after Drop")
		}
	})
}

func TestLossIsFinal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := lease.New(t.Context(), boottime.Now(), time.Second, errLost)
		l.Lose()
		if !l.Drop() || context.Cause(l.Context()) != errLost || l.Extend(boottime.Now()) {
			t.Fatalf("lost, then dropped: %v", context.Cause(l.Context()))
		}
	})
}

func TestEndsWithItsParent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		parent, cancel := context.WithCancel(t.Context())
		l := lease.New(parent, boottime.Now(), time.Second, errLost)
		cancel()
		if err := l.Context().Err(); !errors.Is(err, context.Canceled) || l.Lost() {
			t.Fatalf("with its parent: %v, lost %v", err, l.Lost())
		}
		l.Drop()
	})
}

// A watched lease expires through its timer or through Check. Extend does not reset the timer, which
// instead fires and is then set again.
func TestWatchedLeaseExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		l := lease.NewWatched(t.Context(), boottime.Now(), time.Hour, errLost)
		time.Sleep(30 * time.Minute)
		l.Check()
		if l.Ended() || !l.Extend(boottime.Now()) {
			t.Fatal("the lease ended halfway through its duration")
		}
		<-l.Context().Done()
		if d := time.Since(began); d < 89*time.Minute || d > 91*time.Minute || !l.Lost() {
			t.Fatalf("ended after %v, lost %v; want 90 minutes", d, l.Lost())
		}
		late := lease.NewWatched(t.Context(), boottime.Time{}, time.Hour, errLost) // its timer has not fired yet
		late.Check()
		if !late.Ended() || !late.Lost() {
			t.Fatal("Check did not end an expired lease")
		}
	})
}

// A lease expires on time even if Go's timers run at 90% of the rate of the cluster's clock. The test
// is not parallel, because it slews the clock of the whole process.
func TestEndsInTimeWithSlowClock(t *testing.T) {
	boottime.SlewSlow(111_111)
	defer boottime.SlewSlow(0)
	for name, start := range map[string]func(context.Context, boottime.Time, time.Duration, error) *lease.Lease{
		"New": lease.New, "NewWatched": lease.NewWatched,
	} {
		for _, validFor := range []time.Duration{89 * time.Millisecond, 10 * time.Second, testutil.Scale(time.Hour, 7*24*time.Hour)} {
			synctest.Test(t, func(t *testing.T) {
				began := boottime.Now()
				<-start(t.Context(), began, validFor, errLost).Context().Done()
				if late := began.Elapsed() - validFor; late < 0 || late > 2*time.Millisecond {
					t.Errorf("%s: a lease of %v ended %v late", name, validFor, late)
				}
			})
		}
	}
}

func BenchmarkErr(b *testing.B) {
	l := lease.New(context.Background(), boottime.Now(), time.Hour, errLost)
	defer l.Drop()
	for ctx := l.Context(); b.Loop(); {
		_ = ctx.Err()
	}
}

// If the lease has already expired, its timer may fire before New returns.
func TestNewWithExpiredDeadline(t *testing.T) {
	for range 1000 {
		l := lease.New(t.Context(), boottime.Time{}, time.Second, errLost)
		<-l.Context().Done()
		if !l.Drop() {
			t.Fatal("Drop = false, want a lost lease")
		}
	}
}

func TestInterruptedLeaseStaysValid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errEarly := errors.New("early")
		errLate := errors.New("late")
		began := time.Now()
		l := lease.NewWatched(t.Context(), boottime.Now(), time.Minute, errLost)
		l.Interrupt(30*time.Second, errLate)
		l.Interrupt(20*time.Second, errEarly)
		l.Interrupt(25*time.Second, errLate)
		<-l.Context().Done()
		l.Interrupt(0, errLate)
		if took := time.Since(began); took != 20*time.Second || context.Cause(l.Context()) != errEarly || l.Interrupted() != errEarly {
			t.Errorf("canceled after %v with %v, want 20s and the earliest cause", took, context.Cause(l.Context()))
		}
		if !l.Extend(boottime.Now()) {
			t.Error("Extend failed")
		}
		if time.Sleep(time.Minute - 1); l.Lost() {
			t.Error("the lease expired early")
		}
		if time.Sleep(time.Nanosecond); !l.Lost() {
			t.Error("the lease did not expire")
		}
	})
}

func TestInterruptionAfterTheEndHasNoEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := lease.New(t.Context(), boottime.Now(), time.Second, errLost)
		l.Interrupt(2*time.Second, errors.New("interrupted"))
		time.Sleep(time.Minute)
		if l.Interrupted() != nil || context.Cause(l.Context()) != errLost {
			t.Errorf("got interruption %v and cause %v", l.Interrupted(), context.Cause(l.Context()))
		}
	})
}

func TestRejectionExplainsOnlyTheExpiryThatFollows(t *testing.T) {
	for name, tc := range map[string]struct {
		then func(*lease.Lease)
		want string
	}{
		"expired":  {func(*lease.Lease) {}, errLost.Error() + ": renewal rejected: unknown token"},
		"extended": {func(l *lease.Lease) { l.Extend(boottime.Now()) }, errLost.Error()},
		"gone":     {func(l *lease.Lease) { l.MarkGone(errLost) }, errLost.Error()},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := lease.New(t.Context(), boottime.Now(), time.Minute, errLost)
			l.NoteRejection(errors.New("unknown token"))
			time.Sleep(time.Second)
			tc.then(l)
			<-l.Context().Done()
			if cause := context.Cause(l.Context()); !errors.Is(cause, errLost) || cause.Error() != tc.want || l.Loss() != cause {
				t.Errorf("%s: got the cause %q and the loss %q, want %q", name, cause, l.Loss(), tc.want)
			}
		})
	}
}
