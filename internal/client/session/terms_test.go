package session_test

import (
	"context"
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/session"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
)

// termsSent returns the lock options of each acquire that the node received, or the zero value if it
// had none.
func termsSent(node *fakenode.Node) (all []sema.Terms) {
	note := func(req wire.AcquireRequest) {
		if req.Terms == nil {
			all = append(all, sema.Terms{})
		} else {
			all = append(all, *req.Terms)
		}
	}
	for _, req := range node.Requests() {
		switch req := req.(type) {
		case wire.AcquireRequest:
			note(req)
		case fakenode.Wait:
			note(req.AcquireRequest)
		}
	}
	return all
}

func TestEveryAcquireCarriesLockOptions(t *testing.T) {
	node := new(fakenode.Node)
	s := session.New(node, id)
	four := s.WithTerms(sema.Terms{Permits: 4, Weight: 1})
	loseResponses(node, 1)
	if _, err := four.Acquire(t.Context(), "a", "me", timeout); !errors.Is(err, sema.ErrOutcomeUnknown) {
		t.Fatal(err)
	}
	mustAcquire(t, four, "a") // resumes the same attempt
	if _, err := four.(sema.Waiter).AcquireWait(t.Context(), "b", "me", timeout, nil); err != nil {
		t.Error(err)
	}
	mustAcquire(t, four.(sema.Forker).Fork(), "c")
	mustAcquire(t, four.(sema.Sharer).WithTerms(sema.Terms{Shared: true}), "d")
	mustAcquire(t, s, "e")
	expect(t, node, "acquire a seq 1 open 1", "acquire a seq 1 open 1 again", "touch a token 1 open 1", "wait b seq 1 open 1",
		"acquire c seq 2 open 2", "acquire d seq 3 open 3", "acquire e seq 4 open 4")
	want := []sema.Terms{{Permits: 4}, {Permits: 4}, {Permits: 4}, {Permits: 4}, {Shared: true}, {}}
	for i, got := range termsSent(node) {
		if got != want[i] {
			t.Errorf("acquire %d was sent with %+v, want %+v", i, got, want[i])
		}
	}
}

// The wire format has 32-bit numbers, so it would turn some invalid options into valid ones.
func TestInvalidTermsAreNotSent(t *testing.T) {
	node := new(fakenode.Node)
	for _, terms := range []sema.Terms{{Permits: -1}, {Permits: math.MaxInt}, {Weight: 2}, {Permits: 1, Shared: true}, {AtLeast: -1}} {
		s := session.New(node, id).WithTerms(terms)
		for _, s := range []sema.Service{s, s.(sema.Forker).Fork()} {
			if _, err := s.Acquire(t.Context(), "a", "me", timeout); !errors.Is(err, sema.ErrInvalid) {
				t.Errorf("acquire with %+v: %v", terms, err)
			}
			if _, err := s.(sema.Waiter).AcquireWait(t.Context(), "a", "me", timeout, nil); !errors.Is(err, sema.ErrInvalid) {
				t.Errorf("wait with %+v: %v", terms, err)
			}
		}
	}
	expect(t, node)
}

// Undo releases by attempt, because a lock with a minimum hold time would survive a release by token.
// It must not affect other open attempts.
func TestUndoReleasesByAttempt(t *testing.T) {
	node := new(fakenode.Node)
	s := session.New(node, id)
	mustAcquire(t, s, "a")
	loseResponses(node, 1)
	if _, err := s.Acquire(t.Context(), "b", "me", timeout); !errors.Is(err, sema.ErrOutcomeUnknown) { // stays open
		t.Fatal(err)
	}
	mustAcquire(t, s, "c")
	for _, name := range []string{"a", "c", "c"} { // the last one has nothing to undo
		if err := s.Undo(t.Context(), name); err != nil || node.Holder(name).Token != 0 {
			t.Errorf("undo %s: %v, and it is held by %+v", name, err, node.Holder(name))
		}
	}
	if _, err := s.Touch(t.Context(), "a"); err != sema.ErrNotHeld {
		t.Errorf("touch: %v", err)
	}
	expect(t, node, "acquire a seq 1 open 1", "acquire b seq 2 open 2", "acquire c seq 3 open 2",
		"release a token 0 seq 1 open 1", "release c token 0 seq 3 open 2")
}

// After the response to an undo is lost, a release that finds the lock gone succeeds.
func TestReleaseAfterALostUndo(t *testing.T) {
	node := new(fakenode.Node)
	s := session.New(node, id)
	mustAcquire(t, s, "a")
	loseResponses(node, 1)
	if err := s.Undo(t.Context(), "a"); !errors.Is(err, sema.ErrOutcomeUnknown) {
		t.Errorf("undo: %v", err)
	}
	mustAcquire(t, session.New(node, sema.ClientID{}), "a")
	if err := s.Release(t.Context(), "a"); err != nil {
		t.Errorf("release: %v", err)
	}
}

// There may be several holders, so Get sends the token of the session's own lock.
func TestGetSendsOwnToken(t *testing.T) {
	node := new(fakenode.Node)
	s := session.New(node, id)
	own := mustAcquire(t, s, "a").Token
	var received []uint64
	node.Intercept(func(_ context.Context, req any, apply func() error) error {
		if get, ok := req.(sema.GetRequest); ok {
			received = append(received, get.Token)
		}
		return apply()
	})
	_, _ = s.Get(t.Context(), "a")
	_, _ = s.GetStale(t.Context(), "a")
	_, _ = s.Get(t.Context(), "b")
	if len(received) != 3 || received[0] != own || received[1] != own || received[2] != 0 {
		t.Errorf("sent tokens %d, want %d twice and then 0", received, own)
	}
}

// The session remembers a released lock until its minimum hold time has passed, and no longer.
func TestReleasedLockIsForgottenAfterMinimumHoldTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		svc := session.New(new(fakenode.Node), id).WithTerms(sema.Terms{AtLeast: time.Minute}).(*session.Session)
		mustAcquire(t, svc, "a")
		for range 2 {
			if err := svc.Release(t.Context(), "a"); err != nil {
				t.Error(err)
			}
		}
		if svc.Token("a") == 0 {
			t.Error("the lock was forgotten during its minimum hold time")
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		if token := svc.Token("a"); token != 0 {
			t.Errorf("token %d is still remembered after the minimum hold time", token)
		}
	})
}
