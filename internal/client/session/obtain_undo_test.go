package session_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/session"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// These tests check that a failed wait leaves neither a waiter nor a lock behind.

func TestCanceledWaitLeavesQueue(t *testing.T) {
	why := errors.New("no longer wanted")
	for _, tc := range []struct {
		what     string
		giveUp   func(ctx context.Context) (context.Context, func())
		want     error
		requests []string // further requests after the undo
	}{
		{"canceled", func(ctx context.Context) (context.Context, func()) {
			ctx, cancel := context.WithCancelCause(ctx)
			return ctx, func() { cancel(why) }
		}, why, nil},
		{"deadline exceeded", func(ctx context.Context) (context.Context, func()) {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			return ctx, func() { <-ctx.Done(); cancel() }
		}, context.DeadlineExceeded, []string{"get a"}},
	} {
		t.Run(tc.what, func(t *testing.T) {
			withSession(t, func(t *testing.T, node *fakenode.Node, s *session.Session) {
				acquireForAnother(t, node)
				ctx, giveUp := tc.giveUp(t.Context())
				done := obtain(ctx, s, waitRequest)
				giveUp()
				if got := <-done; !errors.Is(got.err, tc.want) || errors.Is(got.err, sema.ErrOutcomeUnknown) {
					t.Errorf("got %+v, want %v and a known outcome", got, tc.want)
				}
				expectHolder(t, node, "other")
				expectSince(t, node, 1, append([]string{"wait a seq 1 open 1", "release a token 0 seq 1 open 1"}, tc.requests...)...)
				expectNoOpenAttempts(t, node, s)
			})
		})
	}
}

// The error at the deadline names the current holder, which the session looks up if necessary.
func TestDeadlineErrorNamesTheHolder(t *testing.T) {
	refuse := func(what func(req any) bool, how func(ctx context.Context) error) fakenode.Intercept {
		return func(ctx context.Context, req any, apply func() error) error {
			if what(req) {
				return how(ctx)
			}
			return apply()
		}
	}
	isGet := func(req any) bool { _, is := req.(sema.GetRequest); return is }
	isAcquire := func(req any) bool {
		_, waits := req.(fakenode.Wait)
		_, acquires := req.(wire.AcquireRequest)
		return waits || acquires
	}
	silent := func(ctx context.Context) error {
		<-ctx.Done()
		return &sema.OutcomeUnknownError{Cause: ctx.Err()}
	}
	for _, tc := range []struct {
		what            string
		wait, positions bool
		by              fakenode.Intercept
		handOver        bool // the semaphore passes to another client during the wait
		free            bool // the semaphore is free
		wasCanceled     bool // the context is canceled before its deadline
		want            string
	}{
		{what: "waiter", wait: true, want: "other"},
		{what: "waiter with positions", wait: true, positions: true, want: "other"},
		{what: "holder changes", wait: true, handOver: true, want: "next"},
		{what: "holder changes, with positions", wait: true, positions: true, handOver: true, want: "next"},
		{what: "read denied", wait: true, by: refuse(isGet, func(context.Context) error { return sema.ErrDenied }), want: "other"},
		{what: "no response to the wait", wait: true, by: refuse(isAcquire, silent), want: "other"},
		{what: "no response to the acquire", by: refuse(isAcquire, silent), want: "other"},
		{what: "no response, semaphore free", wait: true, free: true, by: refuse(isAcquire, silent)},
		{what: "canceled", wait: true, wasCanceled: true, want: "other"},
	} {
		t.Run(tc.what, func(t *testing.T) {
			withSession(t, func(t *testing.T, node *fakenode.Node, s *session.Session) {
				release := func() {}
				if !tc.free {
					release = acquireForAnother(t, node)
				}
				if tc.handOver {
					next := waitRequest
					next.Owner = "next"
					obtain(t.Context(), session.New(node, sema.ClientID{}), next)
					time.AfterFunc(30*time.Second, release)
				}
				node.Intercept(tc.by)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				if tc.wasCanceled {
					time.AfterFunc(time.Second, cancel)
				}
				want := waitRequest
				want.Wait = tc.wait
				want.Positions = tc.positions
				err := (<-obtain(ctx, s, want)).err
				var held *sema.HeldError
				switch named := errors.As(err, &held); {
				case !errors.Is(err, ctx.Err()) || errors.Is(err, sema.ErrOutcomeUnknown):
					t.Errorf("%v does not match %v, or is unknown", err, ctx.Err())
				case named != (tc.want != "" && !tc.wasCanceled), named && (held.Info.Owner != tc.want || held.Info.Name != "a"):
					t.Errorf("%v: want it held by %q", err, tc.want)
				case tc.want != "" && !strings.Contains(err.Error(), `"a" is held by `+tc.want):
					t.Errorf("%v does not name %s", err, tc.want)
				}
			})
		})
	}
}

// lossyNode loses the response to every wait.
type lossyNode struct{ *fakenode.Node }

func (n lossyNode) Wait(ctx context.Context, req wire.AcquireRequest, onPosition func(sema.Place)) (sema.Info, error) {
	_, err := n.Node.Wait(ctx, req, onPosition)
	return sema.Info{}, errors.Join(fakenode.ErrLost, err)
}

func TestWaitIsUndoneAfterLostResponse(t *testing.T) {
	loseOne := func(apply bool) fakenode.Intercept {
		return func(_ context.Context, req any, do func() error) error {
			if _, wait := req.(fakenode.Wait); !wait {
				return do()
			}
			if apply {
				_ = do()
			}
			return fakenode.ErrLost
		}
	}
	for _, tc := range []struct {
		what   string
		held   bool
		by     fakenode.Intercept
		holder string
	}{
		{"request lost, semaphore free", false, loseOne(false), ""},
		{"request lost, semaphore held", true, loseOne(false), "other"},
		{"after queuing", true, loseOne(true), "other"},
		{"after the grant", false, loseOne(true), ""},
	} {
		t.Run(tc.what, func(t *testing.T) {
			withSession(t, func(t *testing.T, node *fakenode.Node, s *session.Session) {
				if tc.held {
					acquireForAnother(t, node)
				}
				from := len(node.Requests())
				node.Intercept(tc.by)
				if got := <-obtain(t.Context(), s, waitRequest); got.err == nil || errors.Is(got.err, sema.ErrOutcomeUnknown) {
					t.Errorf("got %+v, want a definite failure", got)
				}
				expectHolder(t, node, tc.holder)
				expectSince(t, node, from, "wait a seq 1 open 1", "release a token 0 seq 1 open 1")
				expectNoOpenAttempts(t, node, s)
			})
		})
	}
	t.Run("after a long wait", func(t *testing.T) {
		withSession(t, func(t *testing.T, node *fakenode.Node, _ *session.Session) {
			s := session.New(lossyNode{node}, id)
			release := acquireForAnother(t, node)
			done := obtain(t.Context(), s, waitRequest)
			time.Sleep(time.Hour)
			release()
			if got := <-done; got.err == nil || errors.Is(got.err, sema.ErrOutcomeUnknown) {
				t.Errorf("got %+v, want a definite failure", got)
			}
			expectHolder(t, node, "")
			expectNoOpenAttempts(t, node, s)
		})
	})
}

// The outcome is unknown only if the undo fails, and Obtain returns as soon as it does.
func TestFailedUndoIsOutcomeUnknown(t *testing.T) {
	for _, tc := range []struct {
		what    string
		release func(ctx context.Context) error
		unknown bool
		took    time.Duration
	}{
		{"no leader", func(context.Context) error { return sema.ErrNoLeader }, true, 0},
		{"undo response lost", func(context.Context) error { return fakenode.ErrLost }, true, 0},
		{"undo times out", func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }, true, 5 * time.Second},
		{"no longer held", func(context.Context) error { return sema.ErrNotHeld }, false, 0},
		{"already undone", func(context.Context) error { return sema.ErrAttemptFinished }, false, 0},
	} {
		t.Run(tc.what, func(t *testing.T) {
			withSession(t, func(t *testing.T, node *fakenode.Node, s *session.Session) {
				acquireForAnother(t, node)
				ctx, cancel := context.WithCancel(t.Context())
				done := obtain(ctx, s, waitRequest)
				node.Intercept(func(ctx context.Context, req any, apply func() error) error {
					if r, ok := req.(wire.ReleaseRequest); ok && r.Token == 0 {
						return tc.release(ctx)
					}
					return apply()
				})
				left := time.Now()
				cancel()
				got := <-done
				if !errors.Is(got.err, context.Canceled) || errors.Is(got.err, sema.ErrOutcomeUnknown) != tc.unknown {
					t.Errorf("got %+v, want Canceled, unknown %v", got, tc.unknown)
				}
				if took := time.Since(left); took != tc.took {
					t.Errorf("took %v, want %v", took, tc.took)
				}
				expectNoOpenAttempts(t, node, s)
			})
		})
	}
}

// If an undo returns ErrAttemptFinished, an earlier try has already undone the attempt. Obtain must not
// start a new one.
func TestAlreadyUndoneAttemptIsNotRetried(t *testing.T) {
	withSession(t, func(t *testing.T, node *fakenode.Node, s *session.Session) {
		failNext(node, fakenode.ErrLost, sema.ErrAttemptFinished)
		if got := <-obtain(t.Context(), s, waitRequest); got.err == nil || errors.Is(got.err, sema.ErrOutcomeUnknown) {
			t.Errorf("got %+v, want a definite failure", got)
		}
		expect(t, node, "wait a seq 1 open 1", "release a token 0 seq 1 open 1")
		expectNoOpenAttempts(t, node, s)
	})
}

// scriptedNode responds to the first acquires with the given statuses, without applying them.
type scriptedNode struct {
	*fakenode.Node
	statuses []sema.Status
	received []sema.Attempt
}

func (n *scriptedNode) next(req wire.AcquireRequest) (info sema.Info, scripted bool) {
	n.received = append(n.received, req.Attempt)
	if len(n.statuses) == 0 {
		return sema.Info{}, false
	}
	info = sema.Info{Status: n.statuses[0], Name: req.Name, Owner: "other"}
	n.statuses = n.statuses[1:]
	return info, true
}

func (n *scriptedNode) Wait(ctx context.Context, req wire.AcquireRequest, onPosition func(sema.Place)) (sema.Info, error) {
	if info, ok := n.next(req); ok {
		return info, nil
	}
	return n.Node.Wait(ctx, req, onPosition)
}

func (n *scriptedNode) Acquire(ctx context.Context, req wire.AcquireRequest) (sema.Info, error) {
	if info, ok := n.next(req); ok {
		return info, nil
	}
	return n.Node.Acquire(ctx, req)
}

// After losing its queue position or reclaiming an expired lock, the session immediately retries with a
// new attempt.
func TestStatusesThatAreRetried(t *testing.T) {
	for _, wait := range []bool{true, false} {
		withSession(t, func(t *testing.T, node *fakenode.Node, _ *session.Session) {
			n := &scriptedNode{Node: node}
			for range 20 { // there is no limit on these retries
				n.statuses = append(n.statuses, sema.ReleasedInTheMeanTime, sema.ForcedReleased)
			}
			s := session.New(n, id)
			began := time.Now()
			want := waitRequest
			want.Wait = wait
			if got := <-obtain(t.Context(), s, want); got.err != nil || got.Info.Token != 1 {
				t.Errorf("got %+v", got)
			}
			if took := time.Since(began); took != 0 {
				t.Errorf("took %v, want no delay", took)
			}
			for i, a := range n.received {
				if a.Seq != uint64(i+1) || a.LowestOpen != a.Seq {
					t.Errorf("try %d was attempt %+v", i, a)
				}
			}
			expectNoOpenAttempts(t, node, s)
		})
	}
}

func TestRetriesEndWithTheContext(t *testing.T) {
	withSession(t, func(t *testing.T, node *fakenode.Node, _ *session.Session) {
		n := &scriptedNode{Node: node, statuses: []sema.Status{sema.ForcedReleased, sema.ForcedReleased}}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if got := <-obtain(ctx, session.New(n, id), waitRequest); !isCanceled(got.err) || len(n.received) != 1 {
			t.Errorf("got %+v after %d tries", got, len(n.received))
		}
	})
}

func TestUnrecognizedStatusIsAnError(t *testing.T) {
	withSession(t, func(t *testing.T, node *fakenode.Node, _ *session.Session) {
		n := &scriptedNode{Node: node, statuses: []sema.Status{9}}
		if got := <-obtain(t.Context(), session.New(n, id), waitRequest); got.err == nil || len(n.received) != 1 {
			t.Errorf("got %+v after %d tries", got, len(n.received))
		}
	})
}

func TestFinishedWaitIsReplaced(t *testing.T) {
	for finished, want := range map[int]error{4: nil, 5: sema.ErrAttemptFinished} {
		withSession(t, func(t *testing.T, node *fakenode.Node, s *session.Session) {
			failNext(node, slices.Repeat([]error{sema.ErrAttemptFinished}, finished)...)
			if got := <-obtain(t.Context(), s, waitRequest); !errors.Is(got.err, want) {
				t.Errorf("after %d finished attempts: %+v, want %v", finished, got, want)
			}
			expect(t, node, "wait a seq 1 open 1", "wait a seq 2 open 2", // and then under a new client ID:
				"wait a seq 1 open 1", "wait a seq 2 open 2", "wait a seq 3 open 3")
			expectNoOpenAttempts(t, node, s)
		})
	}
}

// Waits can stay open for a long time and must not block other calls, so they use as many separate
// identities as they need.
func TestWaitsUseSeparateIdentities(t *testing.T) {
	testutil.Slow(t)
	const waits = 2*sema.MaxOpenAttempts + 6
	withSession(t, func(t *testing.T, node *fakenode.Node, s *session.Session) {
		acquireForAnother(t, node)
		ctx, giveUp := context.WithCancel(t.Context())
		var all sync.WaitGroup
		for range waits {
			all.Go(func() {
				if _, err := s.Obtain(ctx, waitRequest); !isCanceled(err) {
					t.Errorf("got %v, want Canceled", err)
				}
			})
		}
		synctest.Wait()
		mustAcquire(t, s, "b")
		per := map[sema.ClientID]int{}
		for _, req := range node.Requests()[1:] {
			switch req := req.(type) {
			case fakenode.Wait:
				per[req.Attempt.Client]++
				if err := req.ValidateWait(); err != nil || req.Attempt.Client == id {
					t.Fatalf("attempt %+v: %v", req.Attempt, err)
				}
			case wire.AcquireRequest:
				if req.Attempt != (sema.Attempt{Client: id, Seq: 1, LowestOpen: 1}) {
					t.Errorf("non-waiting acquire has attempt %+v, want the first of the main client ID", req.Attempt)
				}
			}
		}
		if len(per) != 3 || len(node.Line("a")) != waits {
			t.Errorf("got %d waiters under %d identities, want %d under 3", len(node.Line("a")), len(per), waits)
		}
		giveUp()
		all.Wait()
		expectHolder(t, node, "other")
		expectNoOpenAttempts(t, node, s)
	})
}

// With random lost responses and deadlines, a caller that gets an error holds nothing, and a caller
// that succeeds holds the current lock.
func TestRandomFailuresLeaveNothingBehind(t *testing.T) {
	testutil.Slow(t)
	for seed := range testutil.Scale[uint64](15, 100) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			withSession(t, func(t *testing.T, node *fakenode.Node, s *session.Session) {
				var mu sync.Mutex // guards random
				random := rand.New(rand.NewPCG(seed, 0))
				draw := func(n int) int {
					mu.Lock()
					defer mu.Unlock()
					return random.IntN(n)
				}
				node.Intercept(func(_ context.Context, req any, apply func() error) error {
					_, undo := req.(wire.ReleaseRequest)
					switch roll := draw(6); {
					case roll == 0 && !undo:
						return fakenode.ErrLost
					case roll == 1 && !undo:
						_ = apply()
						return fakenode.ErrLost
					}
					return apply()
				})
				var all sync.WaitGroup
				for range 20 {
					all.Go(func() {
						for range 5 {
							ctx, cancel := context.WithTimeout(t.Context(), time.Duration(draw(60_000))*time.Millisecond)
							granted, err := s.Obtain(ctx, waitRequest)
							switch {
							case errors.Is(err, sema.ErrOutcomeUnknown):
								t.Errorf("got %v although every undo succeeded", err)
							case err == nil:
								time.Sleep(time.Duration(draw(20_000)) * time.Millisecond) // the caller's work
								if token := node.Holder("a").Token; token != granted.Info.Token {
									t.Errorf("token %d was granted, but the holder has token %d", granted.Info.Token, token)
								}
								node.End("a")
							}
							cancel()
						}
					})
				}
				all.Wait()
				expectHolder(t, node, "")
				expectNoOpenAttempts(t, node, s)
			})
		})
	}
}
