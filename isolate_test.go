package sema_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
)

// validFor is how long a client relies on a lock with the default TTL: 30 s minus the drift margin of
// 1% and 10 ms.
const validFor = 30*time.Second - 310*time.Millisecond

func responses(statuses ...sema.Status) func(int) (sema.Info, error) {
	return func(nth int) (sema.Info, error) {
		return sema.Info{Status: statuses[nth-1], Owner: "worker-7", UpdatedAt: time.Now(), CreatedAt: time.Now(), ExpiresAt: time.Now()}, nil
	}
}

// workFor returns work that takes d. It records its start, and why it stopped if its context ends
// first.
func workFor(s *script, d time.Duration) func(context.Context, sema.Info) (string, error) {
	return func(ctx context.Context, hold sema.Info) (string, error) {
		s.record("work")
		end := time.NewTimer(d)
		defer end.Stop()
		select {
		case <-end.C:
		case <-ctx.Done():
			s.record("stop: " + context.Cause(ctx).Error())
		}
		return fmt.Sprint("done under token ", hold.Token), nil
	}
}

func TestIsolateRetriesUntilAcquired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := newScript()
		svc.acquire = responses(sema.ForcedReleased, sema.ReleasedInTheMeanTime, sema.OwnedBySomeoneElse, sema.OwnedBySomeoneElse,
			sema.ReleasedInTheMeanTime, sema.ForcedReleased, sema.Acquired)
		var notified []string
		result, err := sema.Isolate(t.Context(), svc, "job", "me", workFor(svc, time.Second),
			sema.IsolateOptions{Notify: func(line string) { notified = append(notified, line) }})
		if err != nil || result != "done under token 7" {
			t.Errorf("got %q, %v", result, err)
		}
		svc.expect(t,
			"0s acquire", "0s acquire", "0s acquire", // immediately after ForcedReleased and ReleasedInTheMeanTime
			"15s acquire",                               // 15 s after OwnedBySomeoneElse
			"30s acquire", "30s acquire", "30s acquire", //
			"30s work", "31s release")
		if len(notified) != 6 {
			t.Fatalf("notified %d times, want once per failed try: %q", len(notified), notified)
		}
		for i, want := range []string{"from worker-7, which last renewed", "released during the request", "held by worker-7", "retrying in 15s"} {
			if line := notified[min(i, 3)]; !strings.Contains(line, want) || !strings.Contains(line, `"job"`) || strings.Contains(line, "\n") {
				t.Errorf("notified %q, want one line with the name and %q", line, want)
			}
		}
	})
}

func TestIsolateRetriesAtConfiguredInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := newScript()
		svc.acquire = responses(sema.OwnedBySomeoneElse, sema.OwnedBySomeoneElse, sema.Acquired)
		_, err := sema.Isolate(t.Context(), svc, "job", "me", workFor(svc, 0), sema.IsolateOptions{SleepBetweenAttempts: 40 * time.Millisecond})
		if err != nil {
			t.Error(err)
		}
		svc.expect(t, "0s acquire", "40ms acquire", "80ms acquire", "80ms work", "80ms release")
	})
}

func TestIsolateRenewsThreeTimesPerTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := newScript()
		if _, err := sema.Isolate(t.Context(), svc, "job", "me", workFor(svc, 65*time.Second), sema.IsolateOptions{}); err != nil {
			t.Error(err)
		}
		svc.expect(t, "0s acquire", "0s work", "10s touch", "20s touch", "30s touch", "40s touch", "50s touch", "1m0s touch", "1m5s release")
	})
}

// The response to a renewal can be slow, for example during an election. The TTL keeps running
// meanwhile, so the next renewal is sent early.
func TestIsolateRenewsEarlyAfterSlowResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := newScript()
		svc.touch = func(_ context.Context, nth int) error {
			if nth == 1 {
				time.Sleep(19 * time.Second) // virtual
			}
			return nil
		}
		if _, err := sema.Isolate(t.Context(), svc, "job", "me", workFor(svc, 45*time.Second), sema.IsolateOptions{}); err != nil {
			t.Error(err)
		}
		svc.expect(t, "0s acquire", "0s work", "10s touch", "29s touch", "39s touch", "45s release")
	})
}

func TestIsolateCancelsWorkWhenLockIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := newScript()
		svc.touch = func(_ context.Context, nth int) error {
			if nth == 2 {
				return fmt.Errorf("touch: %w", sema.ErrNotHeld)
			}
			return nil
		}
		result, err := sema.Isolate(t.Context(), svc, "job", "me", workFor(svc, time.Hour), sema.IsolateOptions{})
		if !errors.Is(err, sema.ErrLost) || result != "done under token 1" {
			t.Errorf("got %q, %v, want the result and ErrLost", result, err)
		}
		svc.expect(t, "0s acquire", "0s work", "10s touch", "20s touch", "20s stop: sema: hold lost", "20s release")
	})
}

// unanswered simulates a call that gets no response. It returns when ctx is done.
func unanswered(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestIsolateCancelsWorkIfServiceIsUnresponsive(t *testing.T) {
	for _, tc := range []struct {
		what     string
		answered int // number of renewals that get a response
		lost     time.Duration
	}{
		{"never renewed", 0, validFor},
		{"renewed twice", 2, 20*time.Second + validFor},
	} {
		t.Run(tc.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				svc := newScript()
				svc.touch = func(ctx context.Context, nth int) error {
					if nth <= tc.answered {
						return nil
					}
					return unanswered(ctx)
				}
				var lost time.Duration
				_, err := sema.Isolate(t.Context(), svc, "job", "me", func(ctx context.Context, _ sema.Info) (int, error) {
					<-ctx.Done()
					lost = time.Since(svc.start)
					return 0, context.Cause(ctx)
				}, sema.IsolateOptions{})
				if err != sema.ErrLost { // ErrLost only once
					t.Errorf("got %v, want ErrLost", err)
				}
				if lost != tc.lost {
					t.Errorf("canceled after %v, want %v", lost, tc.lost)
				}
			})
		})
	}
}

func TestIsolateDeadlineCountsFromRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := newScript()
		svc.acquire = func(int) (sema.Info, error) {
			time.Sleep(4 * time.Second) // virtual: a slow response
			return sema.Info{Status: sema.Acquired}, nil
		}
		svc.touch = func(ctx context.Context, _ int) error { return unanswered(ctx) }
		_, err := sema.Isolate(t.Context(), svc, "job", "me", workFor(svc, time.Hour), sema.IsolateOptions{})
		if !errors.Is(err, sema.ErrLost) {
			t.Errorf("got %v, want ErrLost", err)
		}
		svc.expect(t, "0s acquire", "4s work", "10s touch", "29.69s stop: sema: hold lost", "29.69s release")
	})
}

func TestIsolateDeadlineCountsFromRenewalRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := newScript()
		svc.touch = func(ctx context.Context, nth int) error {
			if nth > 1 {
				return unanswered(ctx)
			}
			return sleep(ctx, 4*time.Second)
		}
		_, _ = sema.Isolate(t.Context(), svc, "job", "me", workFor(svc, time.Hour), sema.IsolateOptions{})
		svc.expect(t, "0s acquire", "0s work", "10s touch", "20s touch", "39.69s stop: sema: hold lost", "39.69s release")
	})
}

func TestIsolateRenewsAfterSlowAcquire(t *testing.T) {
	slow := func(int) (sema.Info, error) {
		time.Sleep(25 * time.Second) // virtual: waiting for a leader
		return sema.Info{Status: sema.Acquired}, nil
	}
	for _, tc := range []struct {
		what  string
		touch func(ctx context.Context, nth int) error
		want  []string
	}{
		{"work gets a full TTL", nil,
			[]string{"0s acquire", "25s touch", "25s work", "35s touch", "45s touch", "50s release"}},
		{"acquires again if the lock is lost", func(_ context.Context, nth int) error {
			if nth == 1 {
				return sema.ErrNotHeld
			}
			return nil
		}, []string{"0s acquire", "25s touch", "25s acquire", "50s touch", "50s work", "1m0s touch", "1m10s touch", "1m15s release"}},
		{"does not start the work if the renewal fails", func(context.Context, int) error { return sema.ErrOverloaded },
			[]string{"0s acquire", "25s touch", "25s release"}},
	} {
		t.Run(tc.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				svc := newScript()
				svc.acquire = slow
				svc.touch = tc.touch
				_, _ = sema.Isolate(t.Context(), svc, "job", "me", workFor(svc, 25*time.Second), sema.IsolateOptions{})
				svc.expect(t, tc.want...)
			})
		})
	}
}

func TestIsolateStopsRenewingAfterLateResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := newScript()
		svc.touch = func(context.Context, int) error {
			time.Sleep(25 * time.Second) // virtual: ignores its context and responds at 35 s
			svc.record("response")
			return nil
		}
		_, err := sema.Isolate(t.Context(), svc, "job", "me", func(ctx context.Context, _ sema.Info) (int, error) {
			<-ctx.Done()
			svc.record("stop: " + context.Cause(ctx).Error())
			time.Sleep(time.Minute) // virtual: keeps running after the cancellation
			return 0, nil
		}, sema.IsolateOptions{})
		if !errors.Is(err, sema.ErrLost) {
			t.Errorf("got %v, want ErrLost", err)
		}
		svc.expect(t, "0s acquire", "10s touch", "29.69s stop: sema: hold lost", "35s response", "1m29.69s release")
	})
}

func TestIsolateRetriesRenewalUntilDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := newScript()
		svc.touch = func(_ context.Context, nth int) error {
			if nth >= 2 && nth <= 6 {
				return sema.ErrOverloaded
			}
			return nil
		}
		if _, err := sema.Isolate(t.Context(), svc, "job", "me", workFor(svc, 30*time.Second), sema.IsolateOptions{}); err != nil {
			t.Error(err)
		}
		svc.expect(t, "0s acquire", "0s work", "10s touch",
			"20s touch", "21.5s touch", "23s touch", "24.5s touch", "26s touch", "27.5s touch", // five fail, and the sixth succeeds
			"30s release")
	})
}

// The work's context is canceled exactly at the local deadline, whatever the renewals return and
// however long they take.
func TestIsolateCancelsWorkExactlyAtDeadline(t *testing.T) {
	for seed := range testutil.Scale[uint64](60, 300) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				random := rand.New(rand.NewPCG(seed, 0))
				timeout := sema.MinTimeout + time.Duration(random.Int64N(int64(time.Minute)))
				valid := timeout - sema.DriftMargin(timeout)
				svc := newScript()
				deadline := svc.start.Add(valid) // as of the last successful renewal
				svc.touch = func(ctx context.Context, _ int) error {
					sent := time.Now()
					time.Sleep(time.Duration(random.Int64N(int64(timeout / 2)))) // virtual; may overrun ctx
					switch {
					case random.IntN(3) == 0:
						return sema.ErrOverloaded
					case time.Now().Before(deadline):
						deadline = sent.Add(valid)
					}
					return nil
				}
				_, err := sema.Isolate(t.Context(), svc, "job", "me", func(ctx context.Context, _ sema.Info) (int, error) {
					<-ctx.Done()
					if late := time.Since(deadline); late != 0 {
						t.Errorf("canceled %v after the deadline", late)
					}
					return 0, nil
				}, sema.IsolateOptions{Timeout: timeout})
				if !errors.Is(err, sema.ErrLost) {
					t.Errorf("got %v, want ErrLost", err)
				}
			})
		})
	}
}

func TestIsolateReleasesAfterAPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := newScript()
		func() {
			defer func() {
				if r := recover(); r != "test panic" {
					t.Errorf("recovered %v", r)
				}
			}()
			_, _ = sema.Isolate(t.Context(), svc, "job", "me", func(context.Context, sema.Info) (int, error) { panic("test panic") }, sema.IsolateOptions{})
		}()
		svc.expect(t, "0s acquire", "0s release")
	})
}

func TestIsolateReleasesAfterContextIsDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := newScript()
		svc.release = func(ctx context.Context, _ int) error {
			deadline, ok := ctx.Deadline()
			if left := time.Until(deadline); ctx.Err() != nil || !ok || left != 10*time.Second {
				t.Errorf("released with a context that has %v left (%v)", left, ctx.Err())
			}
			return nil
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := sema.Isolate(ctx, svc, "job", "me", func(ctx context.Context, _ sema.Info) (int, error) {
			<-ctx.Done()
			svc.record("stop: " + context.Cause(ctx).Error())
			time.Sleep(8 * time.Second) // virtual: slow to stop, and the lock is renewed until then
			return 0, ctx.Err()
		}, sema.IsolateOptions{})
		if !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, sema.ErrLost) {
			t.Errorf("got %v, want work's own error", err)
		}
		svc.expect(t, "0s acquire", "5s stop: context deadline exceeded", "10s touch", "13s release")
	})
}

func TestIsolateStopsRetryingOnCancel(t *testing.T) {
	for _, status := range []sema.Status{sema.OwnedBySomeoneElse, sema.ForcedReleased, sema.ReleasedInTheMeanTime} {
		t.Run(status.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				svc := newScript()
				ctx, cancel := context.WithCancelCause(t.Context())
				why := errors.New("no longer wanted")
				svc.acquire = func(nth int) (sema.Info, error) {
					if nth == 2 {
						time.AfterFunc(time.Second, func() { cancel(why) })
						time.Sleep(2 * time.Second) // virtual
					}
					return sema.Info{Status: status}, nil
				}
				_, err := sema.Isolate(ctx, svc, "job", "me", workFor(svc, 0), sema.IsolateOptions{})
				if !errors.Is(err, why) || !strings.Contains(err.Error(), `"job"`) {
					t.Errorf("got %v, want the cause and the name", err)
				}
				if svc.count["acquire"] != 2 || svc.count["work"] != 0 || svc.count["release"] != 0 {
					t.Errorf("calls: %v", svc.count)
				}
			})
		})
	}
}

// If the caller's deadline passes while another client holds the lock, the error names that holder,
// whatever Isolate was doing at the time.
func TestIsolateDeadlineErrorNamesHolder(t *testing.T) {
	held := func(int) (sema.Info, error) {
		return sema.Info{Status: sema.OwnedBySomeoneElse, Owner: "worker-7"}, nil
	}
	// A real service waits for the context that Isolate passes to it, which ends just after the caller's.
	awaitDeadline := func(ctx context.Context) {
		<-ctx.Done()
		synctest.Wait()
	}
	for _, tc := range []struct {
		what  string
		svc   func(ctx context.Context, s *script) sema.Service
		sleep time.Duration
	}{
		{"between two tries", func(_ context.Context, s *script) sema.Service { s.acquire = held; return s }, 15 * time.Second},
		{"just when it tries again", func(_ context.Context, s *script) sema.Service { s.acquire = held; return s }, 10 * time.Second},
		{"during a try", func(ctx context.Context, s *script) sema.Service {
			s.acquire = func(nth int) (sema.Info, error) {
				if nth == 1 {
					return held(nth)
				}
				awaitDeadline(ctx)
				return sema.Info{}, fmt.Errorf("no response: %w", ctx.Err())
			}
			return s
		}, 15 * time.Second},
		{"during a try of unknown outcome", func(ctx context.Context, s *script) sema.Service {
			s.acquire = func(nth int) (sema.Info, error) {
				if nth == 1 {
					return held(nth)
				}
				awaitDeadline(ctx)
				return sema.Info{}, &sema.OutcomeUnknownError{Cause: ctx.Err()}
			}
			return s
		}, 15 * time.Second},
		{"in the queue", func(_ context.Context, s *script) sema.Service {
			return queueScript{s, func(ctx context.Context, _ int, notify func(sema.Place)) error {
				notify(sema.Place{Position: 3, Holder: sema.Info{Owner: "worker-7"}})
				<-ctx.Done()
				return ctx.Err()
			}}
		}, time.Second},
	} {
		t.Run(tc.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
				defer cancel()
				svc := tc.svc(ctx, newScript())
				_, err := sema.Isolate(ctx, svc, "job", "me", workFor(newScript(), 0), sema.IsolateOptions{SleepBetweenAttempts: tc.sleep})
				if heldErr, ok := errors.AsType[*sema.HeldError](err); !ok || heldErr.Info.Owner != "worker-7" || heldErr.Info.Name != "job" || !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, sema.ErrOutcomeUnknown) {
					t.Errorf("got %v, want it held by worker-7 until the deadline", err)
				}
			})
		})
	}
}

func TestIsolateUndoesAnAcquireOfUnknownOutcome(t *testing.T) {
	unknown := func(int) (sema.Info, error) {
		return sema.Info{}, &sema.OutcomeUnknownError{Cause: context.DeadlineExceeded}
	}
	t.Run("release succeeds", func(t *testing.T) {
		svc := newScript()
		svc.acquire = unknown
		_, err := sema.Isolate(t.Context(), svc, "job", "me", workFor(svc, 0), sema.IsolateOptions{})
		if errors.Is(err, sema.ErrOutcomeUnknown) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
		if svc.count["release"] != 1 || svc.count["work"] != 0 {
			t.Errorf("calls: %v", svc.count)
		}
	})
	t.Run("release fails", func(t *testing.T) {
		svc := newScript()
		svc.acquire = unknown
		svc.release = func(context.Context, int) error { return sema.ErrNoLeader }
		_, err := sema.Isolate(t.Context(), svc, "job", "me", workFor(svc, 0), sema.IsolateOptions{})
		if !errors.Is(err, sema.ErrOutcomeUnknown) || !errors.Is(err, sema.ErrNoLeader) {
			t.Errorf("got %v", err)
		}
	})
}

func TestIsolateErrors(t *testing.T) {
	own := errors.New("work's own")
	for _, tc := range []struct {
		what     string
		prepare  func(*script)
		want     []error
		wantNot  []error
		notified string
		released int
	}{
		{"work's own error", func(*script) {}, []error{own}, []error{sema.ErrLost}, "", 1},
		{"found lost by the release", func(s *script) {
			s.release = func(context.Context, int) error { return sema.ErrNotHeld }
		}, []error{own, sema.ErrLost}, nil, "", 1},
		{"release failed", func(s *script) {
			s.release = func(context.Context, int) error { return sema.ErrNoLeader }
		}, []error{own}, []error{sema.ErrLost, sema.ErrNoLeader}, "will expire within 30s", 1},
		{"acquire failed", func(s *script) {
			s.acquire = func(int) (sema.Info, error) { return sema.Info{}, sema.ErrNoLeader }
		}, []error{sema.ErrNoLeader}, []error{own}, "", 0},
		{"unknown status", func(s *script) { s.acquire = responses(sema.Status(9)) }, nil, []error{own}, "", 0},
	} {
		t.Run(tc.what, func(t *testing.T) {
			svc := newScript()
			tc.prepare(svc)
			notified := ""
			_, err := sema.Isolate(t.Context(), svc, "job", "me", func(context.Context, sema.Info) (int, error) { return 0, own },
				sema.IsolateOptions{Notify: func(line string) { notified += line }})
			if err == nil {
				t.Fatal("no error")
			}
			for _, want := range tc.want {
				if !errors.Is(err, want) {
					t.Errorf("%v does not match %v", err, want)
				}
			}
			for _, not := range tc.wantNot {
				if errors.Is(err, not) {
					t.Errorf("%v matches %v", err, not)
				}
			}
			if !strings.Contains(notified, tc.notified) || svc.count["release"] != tc.released {
				t.Errorf("notified %q, released %d times", notified, svc.count["release"])
			}
		})
	}
}

// A release error may have several lines, but Notify receives a single line.
func TestIsolateFlattensMultilineReleaseError(t *testing.T) {
	svc := newScript()
	svc.release = func(context.Context, int) error { return errors.Join(sema.ErrNoLeader, sema.ErrOverloaded) }
	notified := ""
	if _, err := sema.Isolate(t.Context(), svc, "job", "me", workFor(svc, 0), sema.IsolateOptions{Notify: func(line string) { notified += line }}); err != nil {
		t.Error(err)
	}
	if strings.Contains(notified, "\n") || !strings.Contains(notified, sema.ErrNoLeader.Error()) || !strings.Contains(notified, sema.ErrOverloaded.Error()) {
		t.Errorf("notified %q", notified)
	}
}

func TestIsolateValidatesBeforeSending(t *testing.T) {
	svc := newScript()
	_, err := sema.Isolate(t.Context(), svc, "", "\n", workFor(svc, 0), sema.IsolateOptions{Timeout: time.Millisecond, SleepBetweenAttempts: -1})
	if errs := invalid(err); len(errs) != 4 {
		t.Errorf("got %v, want four errors", err)
	}
	svc.expect(t)
}

// forker is a Service whose Fork returns fork. Isolate must use only the fork. If the embedded Service
// is nil, any other call panics.
type forker struct {
	sema.Service
	fork sema.Service
}

func (f forker) Fork() sema.Service { return f.fork }

func TestIsolateUsesFork(t *testing.T) {
	fork := newScript()
	if _, err := sema.Isolate(t.Context(), forker{fork: fork}, "job", "me", workFor(fork, 0), sema.IsolateOptions{}); err != nil {
		t.Error(err)
	}
	if fork.count["acquire"] != 1 || fork.count["release"] != 1 {
		t.Errorf("calls of the fork: %v", fork.count)
	}
}

// A Service keeps at most one hold per name. If the name is acquired again through the same Service,
// Touch renews the new hold instead of the work's. Isolate must detect that from the token.
func TestIsolateDetectsReplacedHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := newScript()
		work := func(ctx context.Context, hold sema.Info) (int, error) {
			svc.mu.Lock()
			svc.token = hold.Token + 1 // as after another acquire through the same Service
			svc.mu.Unlock()
			<-ctx.Done()
			return 0, context.Cause(ctx)
		}
		_, err := sema.Isolate(t.Context(), svc, "job", "me", work, sema.IsolateOptions{Timeout: 3 * time.Second})
		if !errors.Is(err, sema.ErrLost) {
			t.Fatalf("got %v, want ErrLost", err)
		}
		if took := time.Since(svc.start); took != time.Second {
			t.Fatalf("the loss was detected after %v, want 1s", took)
		}
	})
}
