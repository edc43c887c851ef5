package sematest_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/sematest"
)

func expectHeld(t *testing.T, f *sematest.Fake, name string, want bool) {
	t.Helper()
	_, err := f.TryLock(t.Context(), name, client.LockOptions{})
	unexpectedError := !want && err != nil
	if errors.Is(err, sema.ErrHeld) != want || unexpectedError {
		t.Errorf("TryLock(%s) = %v, want it held: %v", name, err, want)
	}
}

func TestRevokeHolder(t *testing.T) {
	for what, hold := range holders {
		t.Run(what, func(t *testing.T) {
			f := sematest.New(t)
			work := hold(t, f.NewClient())
			f.RevokeHolder("a", time.Hour)
			expectHeld(t, f, "a", true)
			if work != nil {
				if cause := context.Cause(work); cause != sema.ErrRevoked {
					t.Errorf("the work's context ended with %v, want ErrRevoked", cause)
				}
				f.Advance(59 * time.Minute)
				expectHeld(t, f, "a", true)
			}
			f.Advance(2 * time.Minute)
			expectHeld(t, f, "a", false)
		})
	}
}

func TestAdvanceReachesMaxHoldTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := sematest.New(t)
		_, err := sema.Isolate(t.Context(), f, "a", "me", func(ctx context.Context, _ sema.Info) (int, error) {
			if f.Advance(30 * time.Minute); ctx.Err() != nil {
				t.Errorf("canceled before the maximum: %v", context.Cause(ctx))
			}
			f.Advance(30 * time.Minute)
			expectHeld(t, f, "b", true)
			return 0, ctx.Err()
		}, sema.IsolateOptions{AtMost: time.Hour, Also: []sema.Part{{Name: "b"}}})
		if !errors.Is(err, context.Canceled) || !errors.Is(err, sema.ErrMaxHoldTime) {
			t.Errorf("Isolate returned %v, want the error of the work and ErrMaxHoldTime", err)
		}
		expectHeld(t, f, "b", false)
	})
}

func TestHungHolderIsReclaimedAfterMaxHoldTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := sematest.New(t)
		began := time.Now()
		l, err := f.Lock(t.Context(), "a", client.LockOptions{AtMost: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		err = f.AwaitEnd(t.Context(), "a", l.Token(), nil)
		if took := time.Since(began); err != nil || time.Now().Before(l.Deadline()) || took > 91*time.Second {
			t.Errorf("AwaitEnd returned %v after %v, %v before the deadline", err, took, time.Until(l.Deadline()))
		}
	})
}

// passTime lists the two ways to advance the time of a Fake in a synctest bubble.
var passTime = map[string]func(*sematest.Fake, time.Duration){
	"advance": (*sematest.Fake).Advance,
	"sleep":   func(_ *sematest.Fake, d time.Duration) { time.Sleep(d) },
}

func TestMultiLockWaitsBehindExpiringLocks(t *testing.T) {
	for what, pass := range passTime {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := sematest.New(t)
				for name, ttl := range map[string]time.Duration{"b": time.Minute, "c": 2 * time.Minute, "d": time.Second} {
					if _, err := f.Acquire(t.Context(), name, "crashed", ttl); err != nil {
						t.Fatal(err)
					}
				}
				granted := make(chan error, 1)
				go func() {
					_, err := f.Lock(t.Context(), "a", client.LockOptions{Also: []sema.Part{{Name: "b"}, {Name: "c"}, {Name: "d"}}})
					granted <- err
				}()
				for _, want := range []string{"b", "c"} {
					synctest.Wait()
					if info, err := f.Get(t.Context(), "a"); err != nil || info.WaitingFor() != want {
						t.Fatalf("a is reserved while waiting for %q (%v), want %q", info.WaitingFor(), err, want)
					}
					pass(f, 61*time.Second)
				}
				if synctest.Wait(); len(granted) == 0 || <-granted != nil {
					t.Error("the multi-lock was not granted")
				}
			})
		})
	}
}

func TestTryMultiLockReclaimsExpiredLocks(t *testing.T) {
	f := sematest.New(t)
	holders["acquire"](t, f.NewClient())
	f.Advance(time.Minute)
	if _, err := f.TryLock(t.Context(), "first", client.LockOptions{Also: []sema.Part{{Name: "a"}}}); err != nil {
		t.Error(err)
	}
}

func TestWatchReportsAllNamesOfMultiLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := sematest.New(t)
		var view client.View
		states := make(chan sema.Semaphore, 100)
		go func() {
			for change := range f.Watch(t.Context(), "b") {
				if view.Apply(change) {
					states <- view.Get("b")
				}
			}
		}()
		next := func() sema.Semaphore { return <-states }
		next()
		if _, err := f.Lock(t.Context(), "a", client.LockOptions{Also: []sema.Part{{Name: "b"}}}); err != nil {
			t.Fatal(err)
		}
		if s := next(); s.Holding != 1 {
			t.Fatalf("after the grant: %+v", s)
		}
		f.RevokeHolder("a", time.Minute)
		if s := next(); s.Holding != 1 || s.Holders[0].Cutoff().Reason != sema.Revoked {
			t.Errorf("after the revocation: %+v", s)
		}
		f.Lose("a")
		if s := next(); !s.Free() {
			t.Errorf("after the loss: %+v", s)
		}
	})
}
