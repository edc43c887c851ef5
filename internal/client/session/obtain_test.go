package session_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/session"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
)

// waitRequest is a waiting acquire of the semaphore "a".
var waitRequest = session.ObtainRequest{AcquireRequest: wire.AcquireRequest{Name: "a", Owner: "me", Timeout: timeout}, Wait: true}

// outcome is the result of an Obtain.
type outcome struct {
	session.Granted
	err error
}

// obtain calls Obtain on a new goroutine, and returns once all goroutines are blocked.
func obtain(ctx context.Context, s *session.Session, want session.ObtainRequest) <-chan outcome {
	done := make(chan outcome, 1)
	go func() {
		granted, err := s.Obtain(ctx, want)
		done <- outcome{granted, err}
	}()
	synctest.Wait()
	return done
}

// acquireForAnother makes another client acquire "a", and returns a function that releases it.
func acquireForAnother(t *testing.T, node *fakenode.Node) (release func()) {
	t.Helper()
	other := session.New(node, sema.ClientID{})
	if _, err := other.Acquire(t.Context(), "a", "other", timeout); err != nil {
		t.Fatal(err)
	}
	return func() {
		t.Helper()
		if err := other.Release(t.Context(), "a"); err != nil {
			t.Error(err)
		}
	}
}

// expectSince is like expect, but ignores the first from requests.
func expectSince(t *testing.T, node *fakenode.Node, from int, want ...string) {
	t.Helper()
	if got := describe(node.Requests()[from:]); !slices.Equal(got, want) {
		t.Errorf("sent %q, want %q", got, want)
	}
}

// expectHolder checks that owner holds "a", or that it is free if owner is empty, and that its queue is
// empty.
func expectHolder(t *testing.T, node *fakenode.Node, owner string) {
	t.Helper()
	if got, queue := node.Holder("a").Owner, node.Line("a"); got != owner || len(queue) != 0 {
		t.Errorf("holder = %q and queue = %q, want %q and an empty queue", got, queue, owner)
	}
}

// expectNoOpenAttempts checks that LowestOpen equals the next sequence number, both for the client ID
// that waits use and for the one that other acquires use.
func expectNoOpenAttempts(t *testing.T, node *fakenode.Node, s *session.Session) {
	t.Helper()
	next := map[sema.ClientID]uint64{}
	note := func(a sema.Attempt) { next[a.Client] = max(next[a.Client], a.Seq+1) }
	for _, req := range node.Requests() {
		switch req := req.(type) {
		case wire.AcquireRequest:
			note(req.Attempt)
		case fakenode.Wait:
			note(req.Attempt)
		}
	}
	node.Intercept(nil)
	_ = s.Release(t.Context(), "unused")
	requests := node.Requests()
	plain := requests[len(requests)-1].(wire.ReleaseRequest).Attempt
	for what, a := range map[string]sema.Attempt{"waits": s.Ack(), "does not wait": plain} {
		if want := max(1, next[a.Client]); a.LowestOpen != want {
			t.Errorf("client ID that %s: LowestOpen = %d, want %d", what, a.LowestOpen, want)
		}
	}
}

// isCanceled reports whether err is the error of a canceled call that left nothing behind.
func isCanceled(err error) bool {
	return errors.Is(err, context.Canceled) && errors.Is(err, sema.ErrNoLeader) && !errors.Is(err, sema.ErrOutcomeUnknown)
}

// nearly reports whether d equals want, within the accuracy of the clocks.
func nearly(d, want time.Duration) bool { return (d - want).Abs() < 10*time.Millisecond }

// withSession runs a test in virtual time with one node and one session.
func withSession(t *testing.T, test func(t *testing.T, node *fakenode.Node, s *session.Session)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		node := new(fakenode.Node)
		test(t, node, session.New(node, id))
	})
}

func TestObtainFreeSemaphore(t *testing.T) {
	for wait, sent := range map[bool]string{true: "wait a seq 1 open 1", false: "acquire a seq 1 open 1"} {
		withSession(t, func(t *testing.T, node *fakenode.Node, s *session.Session) {
			want := waitRequest
			want.Wait = wait
			got := <-obtain(t.Context(), s, want)
			if got.err != nil || got.Info.Status != sema.Acquired || got.Info.Token != node.Holder("a").Token || !nearly(got.Sent.Elapsed(), 0) {
				t.Errorf("got %+v", got)
			}
			if _, err := s.Touch(t.Context(), "a"); err != sema.ErrNotHeld {
				t.Errorf("Touch = %v, want ErrNotHeld because the session does not track the lock", err)
			}
			expect(t, node, sent)
			expectNoOpenAttempts(t, node, s)
		})
	}
}

func TestObtainWaitsInQueue(t *testing.T) {
	withSession(t, func(t *testing.T, node *fakenode.Node, s *session.Session) {
		release := acquireForAnother(t, node)
		var places []sema.Place
		want := waitRequest
		want.OnPosition = func(p sema.Place) { places = append(places, p) }
		done := obtain(t.Context(), s, want)
		if queue := node.Line("a"); !slices.Equal(queue, []string{"me"}) {
			t.Fatalf("queue = %q, want this client", queue)
		}
		time.Sleep(5 * time.Second)
		release()
		got := <-done
		if got.err != nil || got.Info.Token != 2 || !nearly(got.Sent.Elapsed(), 5*time.Second) {
			t.Errorf("got %+v, sent %v ago; want token 2, sent 5s ago", got, got.Sent.Elapsed())
		}
		if len(places) != 1 || places[0].Position != 1 || places[0].Holder.Owner != "other" {
			t.Errorf("got positions %+v, want position 1 once", places)
		}
		expectHolder(t, node, "me")
		expectSince(t, node, 1, "wait a seq 1 open 1", "release a token 1 seq 0 open 2")
		expectNoOpenAttempts(t, node, s)
	})
}

// A lock may have been granted at any time since the request was sent. After a long wait, the session
// therefore renews it and counts the TTL from just before the renewal.
func TestSlowGrantIsRenewed(t *testing.T) {
	withSession(t, func(t *testing.T, node *fakenode.Node, s *session.Session) {
		release := acquireForAnother(t, node)
		done := obtain(t.Context(), s, waitRequest)
		time.Sleep(time.Hour)
		node.Intercept(func(_ context.Context, req any, apply func() error) error {
			if _, touch := req.(wire.TouchRequest); touch {
				time.Sleep(3 * time.Second) // a slow response
			}
			return apply()
		})
		release()
		got := <-done
		if got.err != nil || got.Info.Token != 2 || !nearly(got.Sent.Elapsed(), 3*time.Second) {
			t.Errorf("got %+v, sent %v ago, want 3s", got, got.Sent.Elapsed())
		}
		if got.Info.UpdatedAt != time.Now().UTC() {
			t.Errorf("UpdatedAt = %v, want the time of the renewal", got.Info.UpdatedAt)
		}
		expectSince(t, node, 1, "wait a seq 1 open 1", "release a token 1 seq 0 open 2", "touch a token 2 open 2")
		expectNoOpenAttempts(t, node, s)
	})
}

// The first lock is lost before it can be renewed, so the session waits again and is granted a second
// one immediately.
func TestObtainWaitsAgainAfterALostGrant(t *testing.T) {
	withSession(t, func(t *testing.T, node *fakenode.Node, s *session.Session) {
		release := acquireForAnother(t, node)
		done := obtain(t.Context(), s, waitRequest)
		time.Sleep(time.Hour)
		node.Intercept(func(_ context.Context, req any, apply func() error) error {
			if _, touch := req.(wire.TouchRequest); touch {
				node.End("a")
			}
			return apply()
		})
		release()
		if got := <-done; got.err != nil || got.Info.Token != 3 || !nearly(got.Sent.Elapsed(), 0) {
			t.Errorf("got %+v", got)
		}
		expectSince(t, node, 1, "wait a seq 1 open 1", "release a token 1 seq 0 open 2", "touch a token 2 open 2", "wait a seq 2 open 2")
		expectNoOpenAttempts(t, node, s)
	})
}

// If the renewal after a long wait fails, the remaining TTL is unknown, so the session releases the
// lock.
func TestSlowGrantIsReleasedIfRenewalFails(t *testing.T) {
	for _, tc := range []struct {
		what    string
		touch   error
		release error // the result of the undo
		want    []error
		unknown bool
	}{
		{"node overloaded", sema.ErrOverloaded, nil, []error{sema.ErrOverloaded}, false},
		{"renewal response lost", fakenode.ErrLost, nil, nil, false},
		{"lock already gone", sema.ErrNoLeader, sema.ErrNotHeld, []error{sema.ErrNoLeader}, false},
		{"undo rejected", sema.ErrNoLeader, sema.ErrOverloaded, []error{sema.ErrNoLeader, sema.ErrOverloaded}, true},
		{"undo response lost", sema.ErrNoLeader, fakenode.ErrLost, []error{sema.ErrNoLeader}, true},
	} {
		t.Run(tc.what, func(t *testing.T) {
			withSession(t, func(t *testing.T, node *fakenode.Node, s *session.Session) {
				release := acquireForAnother(t, node)
				done := obtain(t.Context(), s, waitRequest)
				time.Sleep(time.Hour)
				node.Intercept(func(_ context.Context, req any, apply func() error) error {
					switch req := req.(type) {
					case wire.TouchRequest:
						return tc.touch
					case wire.ReleaseRequest:
						if req.Token == 0 && tc.release != nil {
							return tc.release
						}
					}
					return apply()
				})
				release()
				got := <-done
				if got.err == nil || errors.Is(got.err, sema.ErrOutcomeUnknown) != tc.unknown {
					t.Errorf("got %+v, want an error, unknown %v", got, tc.unknown)
				}
				for _, want := range tc.want {
					if !errors.Is(got.err, want) {
						t.Errorf("%v does not match %v", got.err, want)
					}
				}
				if tc.release == nil {
					expectHolder(t, node, "")
				}
				expectSince(t, node, 3, "touch a token 2 open 2", "release a token 0 seq 1 open 1")
				expectNoOpenAttempts(t, node, s)
			})
		})
	}
}

func TestCancelDuringRenewalReleasesGrant(t *testing.T) {
	withSession(t, func(t *testing.T, node *fakenode.Node, s *session.Session) {
		release := acquireForAnother(t, node)
		ctx, giveUp := context.WithCancel(t.Context())
		done := obtain(ctx, s, waitRequest)
		time.Sleep(time.Hour)
		node.Intercept(func(ctx context.Context, req any, apply func() error) error {
			if _, touch := req.(wire.TouchRequest); touch {
				giveUp()
				<-ctx.Done()
			}
			if ctx.Err() != nil { // the undo must not use the canceled context
				return &sema.OutcomeUnknownError{Cause: context.Cause(ctx)}
			}
			return apply()
		})
		release()
		if got := <-done; !errors.Is(got.err, context.Canceled) || errors.Is(got.err, sema.ErrOutcomeUnknown) {
			t.Errorf("got %+v, want Canceled and a known outcome", got)
		}
		expectHolder(t, node, "")
		expectNoOpenAttempts(t, node, s)
	})
}

// The caller cancels after the lock was lost. The session neither releases nor waits again.
func TestCancelAfterTheGrantWasLost(t *testing.T) {
	withSession(t, func(t *testing.T, node *fakenode.Node, s *session.Session) {
		release := acquireForAnother(t, node)
		ctx, giveUp := context.WithCancel(t.Context())
		done := obtain(ctx, s, waitRequest)
		time.Sleep(time.Hour)
		node.Intercept(func(_ context.Context, req any, apply func() error) error {
			if _, touch := req.(wire.TouchRequest); touch {
				node.End("a")
				giveUp()
			}
			return apply()
		})
		release()
		if got := <-done; !isCanceled(got.err) {
			t.Errorf("got %+v, want Canceled", got)
		}
		expectHolder(t, node, "")
		expectSince(t, node, 3, "touch a token 2 open 2")
		expectNoOpenAttempts(t, node, s)
	})
}

func TestObtainWithoutWaitReturnsHeldError(t *testing.T) {
	withSession(t, func(t *testing.T, node *fakenode.Node, s *session.Session) {
		acquireForAnother(t, node)
		want := waitRequest
		want.Wait = false
		got := <-obtain(t.Context(), s, want)
		if held, ok := errors.AsType[*sema.HeldError](got.err); !ok || held.Info.Owner != "other" || held.Info.Token != 1 || held.Cause != nil {
			t.Errorf("got %+v, want a HeldError with the holder", got)
		}
		expectHolder(t, node, "other")
		expectSince(t, node, 1, "acquire a seq 1 open 1")
		expectNoOpenAttempts(t, node, s)
	})
}

func TestInvalidWaitsAreNotSent(t *testing.T) {
	node := new(fakenode.Node)
	s := session.New(node, id)
	_, obtained := s.Obtain(t.Context(), session.ObtainRequest{AcquireRequest: wire.AcquireRequest{Name: "\n"}, Wait: true})
	_, waited := s.AcquireWait(t.Context(), "a", "me", time.Millisecond, nil)
	for _, err := range []error{obtained, waited} {
		if !errors.Is(err, sema.ErrInvalid) {
			t.Errorf("got %v, want ErrInvalid", err)
		}
	}
	expect(t, node)
}

func TestAcquireWaitTracksItsLock(t *testing.T) {
	withSession(t, func(t *testing.T, node *fakenode.Node, s *session.Session) {
		release := acquireForAnother(t, node)
		fork := s.Fork()
		var info sema.Info
		var err error
		go func() { info, err = s.AcquireWait(t.Context(), "a", "me", timeout, nil) }()
		synctest.Wait()
		time.Sleep(time.Hour) // AcquireWait leaves renewal to the caller
		release()
		synctest.Wait()
		if err != nil || info.Status != sema.Acquired || info.Token != 2 {
			t.Fatalf("got %+v, %v", info, err)
		}
		if _, err := fork.Touch(t.Context(), "a"); err != sema.ErrNotHeld {
			t.Errorf("a fork's Touch = %v, want ErrNotHeld", err)
		}
		if err := fork.Release(t.Context(), "a"); !errors.Is(err, sema.ErrNotHeld) {
			t.Errorf("a fork's Release = %v, want ErrNotHeld", err)
		}
		if renewed, err := s.Touch(t.Context(), "a"); err != nil || renewed.Token != 2 {
			t.Errorf("touch: %+v, %v", renewed, err)
		}
		if got, err := s.Get(t.Context(), "a"); err != nil || got.Status != sema.Acquired {
			t.Errorf("get: %+v, %v", got, err)
		}
		if err := s.Release(t.Context(), "a"); err != nil {
			t.Error(err)
		}
		expectHolder(t, node, "")
		expectSince(t, node, 1, "wait a seq 1 open 1", "release a token 1 seq 0 open 2", "release a token 0 seq 0 open 1",
			"touch a token 2 open 2", "get a", "release a token 2 seq 0 open 2")
		expectNoOpenAttempts(t, node, s)
	})
}

// A fork waits under the same client ID as its parent.
func TestForksWaitUnderOneIdentity(t *testing.T) {
	withSession(t, func(t *testing.T, node *fakenode.Node, s *session.Session) {
		for i, svc := range []sema.Service{s, s.Fork(), s.Fork()} {
			if _, err := svc.(sema.Waiter).AcquireWait(t.Context(), fmt.Sprint("n", i), "me", timeout, nil); err != nil {
				t.Fatal(err)
			}
			a := node.Requests()[i].(fakenode.Wait).Attempt
			if a != (sema.Attempt{Client: s.Ack().Client, Seq: uint64(i + 1), LowestOpen: uint64(i + 1)}) {
				t.Errorf("wait %d was attempt %+v", i, a)
			}
		}
	})
}

// An acquire with an unknown outcome may have succeeded. A wait for the same semaphore would then wait
// for its own client.
func TestAcquireWaitUndoesAnAcquireOfUnknownOutcomeFirst(t *testing.T) {
	withSession(t, func(t *testing.T, node *fakenode.Node, s *session.Session) {
		loseResponses(node, 1)
		if _, err := s.Acquire(t.Context(), "a", "me", timeout); !errors.Is(err, sema.ErrOutcomeUnknown) {
			t.Fatal(err)
		}
		failNext(node, sema.ErrNoLeader)
		if _, err := s.AcquireWait(t.Context(), "a", "me", timeout, nil); !errors.Is(err, sema.ErrNoLeader) {
			t.Errorf("AcquireWait with a failing undo = %v, want ErrNoLeader", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if info, err := s.AcquireWait(ctx, "a", "me", timeout, nil); err != nil || info.Token != 2 {
			t.Errorf("got %+v, %v, want a new lock", info, err)
		}
		expect(t, node, "acquire a seq 1 open 1", "release a token 0 seq 1 open 1", "release a token 0 seq 1 open 1", "wait a seq 1 open 1")
		expectNoOpenAttempts(t, node, s)
	})
}

func TestAcquireWaitRequestsPositionsOnlyWithCallback(t *testing.T) {
	withSession(t, func(t *testing.T, node *fakenode.Node, s *session.Session) {
		release := acquireForAnother(t, node)
		var positions []int
		for i, listen := range []func(sema.Place){nil, func(p sema.Place) { positions = append(positions, p.Position) }} {
			go func() {
				_, _ = s.Fork().(sema.Waiter).AcquireWait(t.Context(), "a", fmt.Sprint("waiter ", i), timeout, listen)
			}()
			synctest.Wait()
			if received := node.Requests()[1+i].(fakenode.Wait).Positions; received != (listen != nil) {
				t.Errorf("waiter %d has Positions = %v", i, received)
			}
		}
		release()
		synctest.Wait()
		node.End("a")
		synctest.Wait()
		if !slices.Equal(positions, []int{2, 1}) || node.Holder("a").Owner != "waiter 1" {
			t.Errorf("got positions %v and holder %+v, want [2 1] and waiter 1", positions, node.Holder("a"))
		}
	})
}
