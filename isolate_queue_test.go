package sema_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
)

// queueScript is a script that also implements [sema.Waiter]. Its wait function determines how long an
// acquire waits and which queue positions it reports.
type queueScript struct {
	*script
	wait func(ctx context.Context, nth int, notify func(sema.Place)) error
}

func newQueueScript(wait func(ctx context.Context, nth int, notify func(sema.Place)) error) queueScript {
	return queueScript{newScript(), wait}
}

func (s queueScript) AcquireWait(ctx context.Context, name, owner string, timeout time.Duration, notify func(sema.Place)) (sema.Info, error) {
	nth := s.record("wait")
	if err := s.wait(ctx, nth, notify); err != nil {
		return sema.Info{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.token = uint64(nth)
	return sema.Info{Status: sema.Acquired, Name: name, Owner: owner, Timeout: timeout, Token: s.token}, nil
}

// grantAfter returns a wait that is granted after d and never reports a queue position.
func grantAfter(d time.Duration) func(context.Context, int, func(sema.Place)) error {
	return func(ctx context.Context, _ int, _ func(sema.Place)) error { return sleep(ctx, d) }
}

// sleep waits for d of virtual time, or until ctx is done.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// place returns the nth queue position behind a lock that worker-7 holds.
func place(nth int) sema.Place {
	return sema.Place{Position: nth, Holder: sema.Info{Owner: "worker-7", CreatedAt: time.Date(2000, 1, 1, 12, 34, 56, 0, time.UTC)}}
}

// notifying returns options whose Notify records each line as an event.
func notifying(s *script) sema.IsolateOptions {
	return sema.IsolateOptions{Notify: func(line string) { s.record("notify: " + line) }}
}

// These tests run in synctest bubbles, which fail if a goroutine leaks.

func TestIsolateReportsQueuePosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := newQueueScript(func(ctx context.Context, _ int, notify func(sema.Place)) error {
			_ = sleep(ctx, time.Second)
			notify(place(3))
			_ = sleep(ctx, time.Second)
			notify(place(2)) // reported at the next interval
			_ = sleep(ctx, 30*time.Second)
			notify(place(1))
			return sleep(ctx, 18*time.Second)
		})
		result, err := sema.Isolate(t.Context(), svc, "job", "me", workFor(svc.script, time.Second), notifying(svc.script))
		if err != nil || result != "done under token 1" {
			t.Errorf("got %q, %v", result, err)
		}
		line := `notify: "job" is held by worker-7 since 12:34:56Z; waiting at queue position `
		svc.expect(t, "0s wait", "1s "+line+"3", "15s "+line+"2", "30s "+line+"2", "45s "+line+"1",
			"50s touch", "50s work", "51s release")
	})
}

func TestIsolateNotifiesAtConfiguredInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := newQueueScript(grantAfter(3500 * time.Millisecond)) // reports no queue position
		opts := notifying(svc.script)
		opts.SleepBetweenAttempts = time.Second
		if _, err := sema.Isolate(t.Context(), svc, "job", "me", workFor(svc.script, 0), opts); err != nil {
			t.Error(err)
		}
		still := `notify: still waiting for "job"`
		svc.expect(t, "0s wait", "1s "+still, "2s "+still, "3s "+still, "3.5s work", "3.5s release")
	})
}

func TestIsolatePollsIfServiceCannotWait(t *testing.T) {
	for what, hide := range map[string]func(queueScript) sema.Service{
		"a plain service":                        func(s queueScript) sema.Service { return struct{ sema.Service }{s} },
		"a Waiter whose fork is not one":         func(s queueScript) sema.Service { return forker{s, s.script} },
		"a Forker whose fork is a plain service": func(s queueScript) sema.Service { return forker{nil, s.script} },
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				svc := newQueueScript(nil)
				svc.acquire = responses(sema.OwnedBySomeoneElse, sema.OwnedBySomeoneElse, sema.Acquired)
				if _, err := sema.Isolate(t.Context(), hide(svc), "job", "me", workFor(svc.script, 0), sema.IsolateOptions{}); err != nil {
					t.Error(err)
				}
				svc.expect(t, "0s acquire", "15s acquire", "30s acquire", "30s work", "30s release")
			})
		})
	}
}

func TestIsolateWaitsWithItsOwnFork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fork := newQueueScript(grantAfter(0))
		if _, err := sema.Isolate(t.Context(), forker{fork: fork}, "job", "me", workFor(fork.script, 0), sema.IsolateOptions{}); err != nil {
			t.Error(err)
		}
		fork.expect(t, "0s wait", "0s work", "0s release")
	})
}

// A wait does not report when the lock was granted. The grant may have happened immediately, so the
// local deadline counts from the start of the wait.
func TestIsolateDeadlineCountsFromStartOfWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := newQueueScript(grantAfter(4 * time.Second))
		svc.touch = func(ctx context.Context, _ int) error { return unanswered(ctx) }
		_, err := sema.Isolate(t.Context(), svc, "job", "me", workFor(svc.script, time.Hour), sema.IsolateOptions{})
		if !errors.Is(err, sema.ErrLost) {
			t.Errorf("got %v, want ErrLost", err)
		}
		svc.expect(t, "0s wait", "4s work", "10s touch", "29.69s stop: sema: hold lost", "29.69s release")
	})
}

// After a long wait, the local deadline is near or past. Isolate therefore renews the lock before the
// work starts, and counts from that renewal.
func TestIsolateRenewsAfterLongWait(t *testing.T) {
	for _, tc := range []struct {
		what  string
		waits time.Duration
		touch func(ctx context.Context, nth int) error
		want  []string
	}{
		{"deadline counts from the renewal", time.Hour, func(ctx context.Context, nth int) error {
			if nth > 1 {
				return unanswered(ctx)
			}
			return sleep(ctx, 5*time.Second)
		}, []string{"0s wait", "1h0m0s touch", "1h0m5s work", "1h0m10s touch", "1h0m29.69s stop: sema: hold lost", "1h0m29.69s release"}},
		{"waits again if the lock is lost", time.Hour, func(_ context.Context, nth int) error {
			if nth == 1 {
				return fmt.Errorf("touch: %w", sema.ErrNotHeld)
			}
			return nil
		}, []string{"0s wait", "1h0m0s touch", `1h0m0s notify: "job" was acquired but lost before the response arrived; waiting again`,
			"1h0m0s wait", "2h0m0s touch", "2h0m0s work", "2h0m10s touch", "2h0m20s touch", "2h0m25s release"}},
		{"does not start the work if the renewal fails", 20 * time.Second, func(context.Context, int) error { return sema.ErrOverloaded },
			[]string{"0s wait", "20s touch", "20s release"}},
	} {
		t.Run(tc.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				svc := newQueueScript(grantAfter(tc.waits))
				svc.touch = tc.touch
				opts := notifying(svc.script)
				opts.SleepBetweenAttempts = 24 * time.Hour // no progress messages
				_, _ = sema.Isolate(t.Context(), svc, "job", "me", workFor(svc.script, 25*time.Second), opts)
				svc.expect(t, tc.want...)
			})
		})
	}
}

// If the renewal after a slow acquire fails and the local deadline has passed, the lock may already be
// lost. Isolate releases it and does not start the work.
func TestIsolateSkipsWorkIfLockMayHaveExpired(t *testing.T) {
	for _, tc := range []struct {
		what    string
		release error
		want    []error
	}{
		{"release succeeds", nil, []error{sema.ErrOverloaded}},
		{"lock already lost", sema.ErrNotHeld, []error{sema.ErrOverloaded}},
		{"release fails", sema.ErrNoLeader, []error{sema.ErrOverloaded, sema.ErrNoLeader}},
	} {
		for _, how := range []string{"wait", "acquire"} {
			t.Run(how+" "+tc.what, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					svc := newQueueScript(grantAfter(time.Hour))
					svc.acquire = func(int) (sema.Info, error) {
						time.Sleep(time.Hour) // virtual: there is no leader for an hour
						return sema.Info{Status: sema.Acquired}, nil
					}
					svc.touch = func(context.Context, int) error { return sema.ErrOverloaded }
					svc.release = func(context.Context, int) error { return tc.release }
					used := sema.Service(svc)
					if how == "acquire" {
						used = svc.script
					}
					_, err := sema.Isolate(t.Context(), used, "job", "me", workFor(svc.script, 0), sema.IsolateOptions{})
					for _, want := range tc.want {
						if !errors.Is(err, want) {
							t.Errorf("%v does not match %v", err, want)
						}
					}
					if errors.Is(err, sema.ErrNotHeld) || !strings.Contains(fmt.Sprint(err), `"job"`) {
						t.Errorf("got %v", err)
					}
					svc.expect(t, "0s "+how, "1h0m0s touch", "1h0m0s release")
				})
			})
		}
	}
}

func TestIsolateLeavesQueueOnCancel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := newQueueScript(grantAfter(time.Hour))
		why := errors.New("no longer wanted")
		ctx, cancel := context.WithCancelCause(t.Context())
		time.AfterFunc(20*time.Second, func() { cancel(why) })
		_, err := sema.Isolate(ctx, svc, "job", "me", workFor(svc.script, 0), sema.IsolateOptions{})
		if !errors.Is(err, why) || !strings.Contains(err.Error(), `"job"`) {
			t.Errorf("got %v, want the cause and the name", err)
		}
		if took := time.Since(svc.start); took != 20*time.Second {
			t.Errorf("returned after %v, want 20s", took)
		}
		svc.expect(t, "0s wait") // the wait leaves the queue itself when its context is canceled
	})
}

func TestIsolateReturnsWaitError(t *testing.T) {
	for _, failure := range []error{errors.New("disk on fire"), sema.ErrNoLeader, &sema.OutcomeUnknownError{Cause: context.DeadlineExceeded}} {
		synctest.Test(t, func(t *testing.T) {
			svc := newQueueScript(func(context.Context, int, func(sema.Place)) error { return failure })
			_, err := sema.Isolate(t.Context(), svc, "job", "me", workFor(svc.script, 0), sema.IsolateOptions{})
			if !errors.Is(err, failure) || !strings.Contains(err.Error(), `waiting for "job"`) {
				t.Errorf("got %v, want %v and the name of the lock", err, failure)
			}
			svc.expect(t, "0s wait")
		})
	}
}

func TestIsolateReleasesQueuedGrantAfterPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := newQueueScript(grantAfter(time.Second))
		func() {
			defer func() {
				if r := recover(); r != "test panic" {
					t.Errorf("recovered %v", r)
				}
			}()
			_, _ = sema.Isolate(t.Context(), svc, "job", "me", func(context.Context, sema.Info) (int, error) { panic("test panic") }, sema.IsolateOptions{})
		}()
		svc.expect(t, "0s wait", "1s release")
	})
}

// Notify runs on the goroutine that called Isolate, so its panic reaches that caller. Isolate must
// still leave the queue or release the lock.
func TestIsolateLeavesQueueIfNotifyPanics(t *testing.T) {
	for _, tc := range []struct {
		what string
		wait func(ctx context.Context, nth int, notify func(sema.Place)) error
		want []string
	}{
		{"while waiting", grantAfter(time.Hour), []string{"0s wait"}},
		{"concurrently with the grant", func(ctx context.Context, _ int, _ func(sema.Place)) error {
			<-ctx.Done()
			return nil
		}, []string{"0s wait", "15s release"}},
	} {
		t.Run(tc.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				svc := newQueueScript(tc.wait)
				func() {
					defer func() {
						if r := recover(); r != "enough" {
							t.Errorf("recovered %v", r)
						}
					}()
					_, _ = sema.Isolate(t.Context(), svc, "job", "me", workFor(svc.script, 0), sema.IsolateOptions{Notify: func(string) { panic("enough") }})
				}()
				svc.expect(t, tc.want...)
			})
		})
	}
}

// Isolate must not block a Waiter that reports positions faster than Notify handles them.
func TestIsolateDoesNotBlockTheWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		positions := []string{}
		svc := newQueueScript(func(_ context.Context, _ int, notify func(sema.Place)) error {
			for nth := 1000; nth > 0; nth-- {
				notify(place(nth))
			}
			time.Sleep(16 * time.Second) // virtual
			return nil
		})
		busy := func(line string) {
			positions = append(positions, line[strings.LastIndex(line, " ")+1:])
			time.Sleep(5 * time.Second) // virtual: Notify is slow
		}
		if _, err := sema.Isolate(t.Context(), svc, "job", "me", workFor(svc.script, 0), sema.IsolateOptions{Notify: busy}); err != nil {
			t.Error(err)
		}
		if len(positions) != 2 || positions[1] != "1" {
			t.Errorf("notified of positions %q, want one immediately and the latest after 15s", positions)
		}
		svc.expect(t, "0s wait", "20s touch", "20s work", "20s release")
	})
}
