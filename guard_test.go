package sema_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/core/lease"
	"github.com/semanode/sema/internal/testutil"
)

// state returns the current state of ctx without blocking.
func state(ctx context.Context) (err, cause error, done bool) {
	select {
	case <-ctx.Done():
		done = true
	default:
	}
	return ctx.Err(), context.Cause(ctx), done
}

// A renewal succeeds, but its response arrives after the local deadline. The work's context is already
// canceled and must stay canceled.
func TestLateRenewalDoesNotReviveLock(t *testing.T) {
	for _, late := range []time.Duration{0, time.Nanosecond, time.Millisecond, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			svc := newScript()
			svc.touch = func(context.Context, int) error { // ignores its context
				time.Sleep(time.Until(svc.start.Add(validFor + late))) // virtual
				return nil
			}
			_, err := sema.Isolate(t.Context(), svc, "job", "me", func(ctx context.Context, _ sema.Info) (int, error) {
				<-ctx.Done()
				if lost := time.Since(svc.start); lost != validFor {
					t.Errorf("late by %v: canceled after %v, want %v", late, lost, validFor)
				}
				for range 3 {
					time.Sleep(late) // virtual: lets the response arrive
					synctest.Wait()
					if err, cause, done := state(ctx); err == nil || cause != sema.ErrLost || !done {
						t.Errorf("late by %v: the context is no longer canceled with ErrLost: %v, %v, done %v", late, err, cause, done)
					}
				}
				return 0, nil
			}, sema.IsolateOptions{})
			if !errors.Is(err, sema.ErrLost) {
				t.Errorf("late by %v: got %v, want ErrLost", late, err)
			}
			if svc.count["touch"] != 1 {
				t.Errorf("late by %v: renewed %d times, want 1", late, svc.count["touch"])
			}
		})
	}
}

// The work wakes up at the instant at which its lock is lost, as can happen after the process was
// suspended. The work and Isolate's timers then run in random order, so the test is repeated. The
// context must report the loss every time.
func TestContextReportsLossBeforeTimersFire(t *testing.T) {
	for _, tc := range []struct {
		what string
		lost func(ctx context.Context) bool
	}{
		{"Err", func(ctx context.Context) bool { return ctx.Err() != nil && context.Cause(ctx) == sema.ErrLost }},
		{"Done", func(ctx context.Context) bool {
			select {
			case <-ctx.Done():
				return context.Cause(ctx) == sema.ErrLost
			default:
				return false
			}
		}},
	} {
		t.Run(tc.what, func(t *testing.T) {
			for range testutil.Scale(100, 500) {
				synctest.Test(t, func(t *testing.T) {
					svc := newScript()
					svc.touch = func(ctx context.Context, _ int) error { return unanswered(ctx) }
					var wake *time.Timer
					svc.acquire = func(int) (sema.Info, error) {
						wake = time.NewTimer(validFor) // created before Isolate's timers
						return sema.Info{Status: sema.Acquired}, nil
					}
					_, err := sema.Isolate(t.Context(), svc, "job", "me", func(ctx context.Context, _ sema.Info) (int, error) {
						<-wake.C
						if !tc.lost(ctx) {
							t.Error("the context does not report the loss")
						}
						return 0, nil
					}, sema.IsolateOptions{})
					if !errors.Is(err, sema.ErrLost) {
						t.Errorf("got %v, want ErrLost", err)
					}
				})
				if t.Failed() {
					return
				}
			}
		})
	}
}

// recreatedService is a script whose renewals reach a later grant with the same token.
type recreatedService struct{ *script }

func (s recreatedService) Touch(ctx context.Context, name string) (sema.Info, error) {
	if _, err := s.script.Touch(ctx, name); err != nil {
		return sema.Info{}, err
	}
	return sema.Info{}, fmt.Errorf("%w: %w", sema.ErrNotHeld, lease.ErrOtherGrant)
}

// unstampedService is a user's own Service, whose renewals return the current time as the creation time.
type unstampedService struct{ *script }

func (s unstampedService) Touch(ctx context.Context, name string) (sema.Info, error) {
	info, err := s.script.Touch(ctx, name)
	info.CreatedAt = time.Now()
	return info, err
}

func TestIsolateIgnoresCreationTimesOfOtherServices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := unstampedService{newScript()}
		svc.acquire = func(int) (sema.Info, error) { return sema.Info{Status: sema.Acquired, CreatedAt: svc.start}, nil }
		_, err := sema.Isolate(t.Context(), svc, "job", "me", func(ctx context.Context, _ sema.Info) (int, error) {
			time.Sleep(15 * time.Second) // virtual
			return 0, context.Cause(ctx)
		}, sema.IsolateOptions{})
		if err != nil {
			t.Errorf("got error %v", err)
		}
		svc.expect(t, "0s acquire", "10s touch", "15s release")
	})
}

func TestRenewalOfAnotherGrantLosesLockWithoutRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := recreatedService{newScript()}
		_, err := sema.Isolate(t.Context(), svc, "job", "me", func(ctx context.Context, _ sema.Info) (int, error) {
			time.Sleep(time.Minute) // virtual
			return 0, context.Cause(ctx)
		}, sema.IsolateOptions{})
		const want = "sema: hold lost: the lock's token now belongs to another grant (the cluster was probably deleted and created again)"
		if !errors.Is(err, sema.ErrLost) || err.Error() != want {
			t.Errorf("got error %v, want %s", err, want)
		}
		svc.expect(t, "0s acquire", "10s touch")
	})
}
