package session_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/session"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
)

const timeout = 30 * time.Second

var id = sema.ClientID{1}

// describe formats each request as a line of text, for comparison.
func describe(requests []any) []string {
	var lines []string
	for _, req := range requests {
		switch req := req.(type) {
		case wire.AcquireRequest:
			retry := ""
			if req.Retry {
				retry = " again"
			}
			lines = append(lines, fmt.Sprintf("acquire %s seq %d open %d%s", req.Name, req.Attempt.Seq, req.Attempt.LowestOpen, retry))
		case fakenode.Wait:
			lines = append(lines, fmt.Sprintf("wait %s seq %d open %d", req.Name, req.Attempt.Seq, req.Attempt.LowestOpen))
		case wire.TouchRequest:
			lines = append(lines, fmt.Sprintf("touch %s token %d open %d", req.Name, req.Token, req.Attempt.LowestOpen))
		case wire.ReleaseRequest:
			lines = append(lines, fmt.Sprintf("release %s token %d seq %d open %d", req.Name, req.Token, req.Attempt.Seq, req.Attempt.LowestOpen))
		case sema.GetRequest:
			lines = append(lines, "get "+req.Name)
		}
	}
	return lines
}

func expect(t *testing.T, node *fakenode.Node, want ...string) {
	t.Helper()
	got := strings.Join(describe(node.Requests()), "\n")
	if got != strings.Join(want, "\n") {
		t.Errorf("sent\n\n%s\n\nwant\n\n%s\n", got, strings.Join(want, "\n"))
	}
}

func mustAcquire(t *testing.T, svc sema.Service, name string) sema.Info {
	t.Helper()
	info, err := svc.Acquire(t.Context(), name, "me", timeout)
	if err != nil || info.Status != sema.Acquired {
		t.Fatalf("acquire %s: %v, %v", name, info.Status, err)
	}
	return info
}

// failNext makes the node fail the next requests with errs, without applying them. A nil error lets its
// request through.
func failNext(node *fakenode.Node, errs ...error) {
	node.Intercept(func(_ context.Context, _ any, apply func() error) error {
		if len(errs) == 0 {
			return apply()
		}
		err := errs[0]
		errs = errs[1:]
		if err == nil {
			return apply()
		}
		return err
	})
}

// loseResponses makes the node apply the next n requests but lose their responses.
func loseResponses(node *fakenode.Node, n int) {
	node.Intercept(func(_ context.Context, _ any, apply func() error) error {
		err := apply()
		if n > 0 {
			n--
			return fakenode.ErrLost
		}
		return err
	})
}

func TestLockIsTrackedUntilReleased(t *testing.T) {
	node := new(fakenode.Node)
	s := session.New(node, id)
	mustAcquire(t, s, "a")
	mustAcquire(t, s, "b")
	if info, err := s.Touch(t.Context(), "a"); err != nil || info.Token != 1 {
		t.Errorf("touch: %v, %v", info, err)
	}
	for _, want := range []struct {
		name   string
		status sema.Status
	}{{"a", sema.Acquired}, {"b", sema.Acquired}} {
		if info, err := s.Get(t.Context(), want.name); err != nil || info.Status != want.status {
			t.Errorf("get %s: %v, %v", want.name, info.Status, err)
		}
	}
	if err := s.Release(t.Context(), "a"); err != nil {
		t.Error(err)
	}
	if _, err := s.Touch(t.Context(), "a"); err != sema.ErrNotHeld { // no request is sent
		t.Errorf("touch after release: %v", err)
	}
	if err := s.Release(t.Context(), "a"); err != nil { // already free
		t.Error(err)
	}
	expect(t, node, "acquire a seq 1 open 1", "acquire b seq 2 open 2", "touch a token 1 open 3", "get a", "get b",
		"release a token 1 seq 0 open 3", "release a token 0 seq 0 open 3")
}

func TestOtherClientsLocksAreNotAffected(t *testing.T) {
	node := new(fakenode.Node)
	mine := session.New(node, id)
	other := session.New(node, sema.ClientID{})
	mustAcquire(t, other, "a")
	if info, err := mine.Acquire(t.Context(), "a", "me", timeout); err != nil || info.Status != sema.OwnedBySomeoneElse || info.Owner != "me" {
		t.Errorf("acquire: %+v, %v", info, err)
	}
	if _, err := mine.Touch(t.Context(), "a"); !errors.Is(err, sema.ErrNotHeld) {
		t.Errorf("touch: %v", err)
	}
	if err := mine.Release(t.Context(), "a"); !errors.Is(err, sema.ErrNotHeld) {
		t.Errorf("release: %v", err)
	}
	if info, err := mine.Get(t.Context(), "a"); err != nil || info.Status != sema.OwnedBySomeoneElse {
		t.Errorf("get: %v, %v", info.Status, err)
	}
	if info, err := other.Get(t.Context(), "a"); err != nil || info.Status != sema.Acquired {
		t.Errorf("get by the holder: %v, %v", info.Status, err)
	}
	if _, err := mine.GetStale(t.Context(), "b"); !errors.Is(err, sema.ErrNotFound) {
		t.Errorf("get of a free semaphore: %v", err)
	}
}

func TestInvalidRequestsAreNotSent(t *testing.T) {
	node := new(fakenode.Node)
	s := session.New(node, id)
	_, acquire := s.Acquire(t.Context(), "a", "me", 0)
	_, touch := s.Touch(t.Context(), "\n")
	_, get := s.Get(t.Context(), "")
	for _, err := range []error{acquire, touch, get, s.Release(t.Context(), "\xff")} {
		if !errors.Is(err, sema.ErrInvalid) {
			t.Errorf("got %v, want ErrInvalid", err)
		}
	}
	expect(t, node)
}

func TestLostLockIsForgotten(t *testing.T) {
	node := new(fakenode.Node)
	s := session.New(node, id)
	mustAcquire(t, s, "a")
	node.End("a")
	for range 2 {
		if _, err := s.Touch(t.Context(), "a"); !errors.Is(err, sema.ErrNotHeld) {
			t.Errorf("touch: %v", err)
		}
	}
	expect(t, node, "acquire a seq 1 open 1", "touch a token 1 open 2") // the second Touch sends nothing
}

// The name is acquired again while a renewal of the old lock is failing. The session must keep the new
// lock.
func TestFailedRenewalKeepsNewerLock(t *testing.T) {
	node := new(fakenode.Node)
	s := session.New(node, id)
	mustAcquire(t, s, "a")
	node.End("a")
	node.Intercept(func(ctx context.Context, req any, apply func() error) error {
		err := apply()
		if _, ok := req.(wire.TouchRequest); ok {
			node.Intercept(nil)
			mustAcquire(t, s, "a")
		}
		return err
	})
	if _, err := s.Touch(t.Context(), "a"); !errors.Is(err, sema.ErrNotHeld) {
		t.Errorf("touch of the old lock: %v", err)
	}
	if info, err := s.Touch(t.Context(), "a"); err != nil || info.Token != 2 {
		t.Errorf("touch of the new lock: %v, %v", info, err)
	}
}

// The responses to two acquires arrive out of order. The session must keep the newer lock.
func TestLateGrantDoesNotReplaceNewerLock(t *testing.T) {
	node := new(fakenode.Node)
	s := session.New(node, id)
	node.Intercept(func(_ context.Context, _ any, apply func() error) error {
		err := apply()
		node.Intercept(nil)
		node.End("a")
		mustAcquire(t, s, "a")
		return err
	})
	if info := mustAcquire(t, s, "a"); info.Token != 1 {
		t.Fatalf("token %d", info.Token)
	}
	if info, err := s.Touch(t.Context(), "a"); err != nil || info.Token != 2 {
		t.Errorf("Touch = token %v, %v; want the newer lock", info.Token, err)
	}
}

func TestDefiniteFailureClosesAttempt(t *testing.T) {
	node := new(fakenode.Node)
	s := session.New(node, id)
	failNext(node, sema.ErrOverloaded, &sema.NotLeaderError{}, sema.ErrNoLeader, sema.ErrClosed, context.Canceled)
	for range 5 {
		if _, err := s.Acquire(t.Context(), "a", "me", timeout); err == nil || errors.Is(err, sema.ErrOutcomeUnknown) {
			t.Errorf("got %v, want a definite failure", err)
		}
	}
	mustAcquire(t, s, "a")
	expect(t, node, "acquire a seq 1 open 1", "acquire a seq 2 open 2", "acquire a seq 3 open 3",
		"acquire a seq 4 open 4", "acquire a seq 5 open 5", "acquire a seq 6 open 6")
}

func TestUnknownAcquireIsResumed(t *testing.T) {
	node := new(fakenode.Node)
	s := session.New(node, id)
	loseResponses(node, 1)
	if _, err := s.Acquire(t.Context(), "a", "me", timeout); !errors.Is(err, sema.ErrOutcomeUnknown) {
		t.Fatalf("got %v, want ErrOutcomeUnknown", err)
	}
	mustAcquire(t, s, "b") // the attempt for a is still open
	if info := mustAcquire(t, s, "a"); info.Token != 1 {
		t.Errorf("token %d, want that of the first try", info.Token)
	}
	if err := s.Release(t.Context(), "a"); err != nil {
		t.Error(err)
	}
	expect(t, node, "acquire a seq 1 open 1", "acquire b seq 2 open 1",
		"acquire a seq 1 open 1 again", "touch a token 1 open 1", // restarts the TTL
		"release a token 1 seq 0 open 3")
}

// Only a response from the log resolves an unknown outcome. A node's local rejection does not.
func TestUnknownAcquireStaysUnknownAfterRejections(t *testing.T) {
	node := new(fakenode.Node)
	s := session.New(node, id)
	failNext(node, fakenode.ErrLost, sema.ErrNoLeader, sema.ErrOverloaded, nil, sema.ErrNoLeader)
	for _, also := range []error{nil, sema.ErrNoLeader, sema.ErrOverloaded, sema.ErrNoLeader} {
		_, err := s.Acquire(t.Context(), "a", "me", timeout)
		lacksCause := also != nil && !errors.Is(err, also)
		if !errors.Is(err, sema.ErrOutcomeUnknown) || lacksCause {
			t.Errorf("got %v, want ErrOutcomeUnknown and %v", err, also)
		}
	}
	mustAcquire(t, s, "a")
	expect(t, node, "acquire a seq 1 open 1", "acquire a seq 1 open 1 again", "acquire a seq 1 open 1 again",
		"acquire a seq 1 open 1 again", "touch a token 1 open 1", // granted, but the renewal failed
		"acquire a seq 1 open 1 again", "touch a token 1 open 1")
}

func TestUnknownAcquireIsUndoneIfRequestDiffers(t *testing.T) {
	node := new(fakenode.Node)
	s := session.New(node, id)
	loseResponses(node, 1)
	_, _ = s.Acquire(t.Context(), "a", "me", timeout)
	if info, err := s.Acquire(t.Context(), "a", "me", 2*timeout); err != nil || info.Token != 2 || info.Timeout != 2*timeout {
		t.Errorf("got %+v, %v", info, err)
	}
	expect(t, node, "acquire a seq 1 open 1", "release a token 0 seq 1 open 1", "acquire a seq 2 open 2")
}

func TestAcquireFailsIfEarlierUndoFails(t *testing.T) {
	node := new(fakenode.Node)
	s := session.New(node, id)
	failNext(node, fakenode.ErrLost, sema.ErrNoLeader)
	_, _ = s.Acquire(t.Context(), "a", "me", timeout)
	if _, err := s.Acquire(t.Context(), "a", "you", timeout); !errors.Is(err, sema.ErrNoLeader) || !strings.Contains(err.Error(), `"me"`) {
		t.Errorf("got %v, want ErrNoLeader and the owner of the earlier acquire", err)
	}
	mustAcquire(t, s, "a") // resumes the first attempt
	expect(t, node, "acquire a seq 1 open 1", "release a token 0 seq 1 open 1", "acquire a seq 1 open 1 again", "touch a token 1 open 1")
}

func TestReleaseUndoesAnUnknownAcquire(t *testing.T) {
	for _, tc := range []struct {
		what    string
		prepare func(node *fakenode.Node)
	}{
		{"granted", func(node *fakenode.Node) { loseResponses(node, 1) }},
		{"never received", func(node *fakenode.Node) { failNext(node, fakenode.ErrLost) }},
		{"already finished", func(node *fakenode.Node) { failNext(node, fakenode.ErrLost, sema.ErrAttemptFinished) }},
		{"held by another client", func(node *fakenode.Node) { failNext(node, fakenode.ErrLost, sema.ErrNotHeld) }},
	} {
		t.Run(tc.what, func(t *testing.T) {
			node := new(fakenode.Node)
			s := session.New(node, id)
			tc.prepare(node)
			_, _ = s.Acquire(t.Context(), "a", "me", timeout)
			if err := s.Release(t.Context(), "a"); err != nil {
				t.Errorf("release: %v", err)
			}
			if node.Holder("a").Token != 0 {
				t.Error("the semaphore is held")
			}
			mustAcquire(t, s, "a")
			expect(t, node, "acquire a seq 1 open 1", "release a token 0 seq 1 open 1", "acquire a seq 2 open 2")
		})
	}
}

func TestReleaseRetriesFailedUndo(t *testing.T) {
	node := new(fakenode.Node)
	s := session.New(node, id)
	failNext(node, fakenode.ErrLost, sema.ErrNoLeader)
	_, _ = s.Acquire(t.Context(), "a", "me", timeout)
	if err := s.Release(t.Context(), "a"); !errors.Is(err, sema.ErrNoLeader) {
		t.Errorf("got %v, want ErrNoLeader", err)
	}
	if err := s.Release(t.Context(), "a"); err != nil {
		t.Error(err)
	}
	expect(t, node, "acquire a seq 1 open 1", "release a token 0 seq 1 open 1", "release a token 0 seq 1 open 1")
}

// Release frees the known lock, and also any lock from an acquire with an unknown outcome.
func TestReleaseCoversLockAndUnknownAcquires(t *testing.T) {
	node := new(fakenode.Node)
	s := session.New(node, id)
	mustAcquire(t, s, "a")
	node.End("a") // the session does not notice
	loseResponses(node, 1)
	_, _ = s.Acquire(t.Context(), "a", "me", timeout)
	if err := s.Release(t.Context(), "a"); err != nil {
		t.Error(err)
	}
	expect(t, node, "acquire a seq 1 open 1", "acquire a seq 2 open 2", "release a token 0 seq 2 open 2", "release a token 1 seq 0 open 3")
}

// If Release frees the lock but cannot undo an acquire, its outcome is unknown, and a second Release
// finishes the job.
func TestPartialReleaseIsOutcomeUnknown(t *testing.T) {
	node := new(fakenode.Node)
	s := session.New(node, id)
	mustAcquire(t, s, "a")
	node.End("a") // the session does not notice
	failNext(node, fakenode.ErrLost, sema.ErrNoLeader)
	_, _ = s.Acquire(t.Context(), "a", "me", timeout)
	if err := s.Release(t.Context(), "a"); !errors.Is(err, sema.ErrOutcomeUnknown) || !errors.Is(err, sema.ErrNoLeader) {
		t.Errorf("got %v, want an unknown outcome because of ErrNoLeader", err)
	}
	if err := s.Release(t.Context(), "a"); err != nil {
		t.Error(err)
	}
}

func TestFinishedAttemptIsReplaced(t *testing.T) {
	t.Run("in this call", func(t *testing.T) {
		node := new(fakenode.Node)
		s := session.New(node, id)
		failNext(node, sema.ErrAttemptFinished)
		mustAcquire(t, s, "a")
		expect(t, node, "acquire a seq 1 open 1", "acquire a seq 2 open 2")
	})
	t.Run("in an earlier call", func(t *testing.T) {
		node := new(fakenode.Node)
		s := session.New(node, id)
		loseResponses(node, 1)
		_, _ = s.Acquire(t.Context(), "a", "me", timeout)
		node.End("a")
		mustAcquire(t, s, "a")
		expect(t, node, "acquire a seq 1 open 1", "acquire a seq 1 open 1 again", "acquire a seq 2 open 2")
	})
	t.Run("lock lost before the renewal", func(t *testing.T) {
		node := new(fakenode.Node)
		s := session.New(node, id)
		failNext(node, fakenode.ErrLost, nil, sema.ErrNotHeld)
		_, _ = s.Acquire(t.Context(), "a", "me", timeout)
		if _, err := s.Acquire(t.Context(), "a", "me", timeout); err != nil {
			t.Error(err)
		}
		expect(t, node, "acquire a seq 1 open 1", "acquire a seq 1 open 1 again", "touch a token 1 open 1", "acquire a seq 2 open 2")
	})
	t.Run("gives up after three under a new client ID", func(t *testing.T) {
		node := new(fakenode.Node)
		s := session.New(node, id)
		node.Intercept(func(context.Context, any, func() error) error { return sema.ErrAttemptFinished })
		if _, err := s.Acquire(t.Context(), "a", "me", timeout); !errors.Is(err, sema.ErrAttemptFinished) {
			t.Errorf("got %v", err)
		}
		expect(t, node, "acquire a seq 1 open 1", "acquire a seq 2 open 2",
			"acquire a seq 1 open 1", "acquire a seq 2 open 2", "acquire a seq 3 open 3")
	})
}

func TestRepeatedReleaseSucceeds(t *testing.T) {
	t.Run("not held is success", func(t *testing.T) {
		node := new(fakenode.Node)
		s := session.New(node, id)
		other := session.New(node, sema.ClientID{})
		mustAcquire(t, s, "a")
		loseResponses(node, 1)
		if err := s.Release(t.Context(), "a"); !errors.Is(err, sema.ErrOutcomeUnknown) {
			t.Fatalf("got %v, want ErrOutcomeUnknown", err)
		}
		mustAcquire(t, other, "a")
		if err := s.Release(t.Context(), "a"); err != nil {
			t.Errorf("second Release: %v", err)
		}
		if err := s.Release(t.Context(), "a"); !errors.Is(err, sema.ErrNotHeld) {
			t.Errorf("third Release = %v, want ErrNotHeld", err)
		}
	})
	t.Run("not after a renewal found the lock lost", func(t *testing.T) {
		node := new(fakenode.Node)
		s := session.New(node, id)
		other := session.New(node, sema.ClientID{})
		mustAcquire(t, s, "a")
		failNext(node, fakenode.ErrLost)
		_ = s.Release(t.Context(), "a")
		node.End("a")
		mustAcquire(t, other, "a")
		if _, err := s.Touch(t.Context(), "a"); !errors.Is(err, sema.ErrNotHeld) {
			t.Errorf("touch: %v", err)
		}
		if err := s.Release(t.Context(), "a"); !errors.Is(err, sema.ErrNotHeld) {
			t.Errorf("release: %v, want ErrNotHeld", err)
		}
	})
	t.Run("not after a definite failure", func(t *testing.T) {
		node := new(fakenode.Node)
		s := session.New(node, id)
		other := session.New(node, sema.ClientID{})
		mustAcquire(t, s, "a")
		failNext(node, sema.ErrNoLeader)
		_ = s.Release(t.Context(), "a")
		node.End("a")
		mustAcquire(t, other, "a")
		if err := s.Release(t.Context(), "a"); !errors.Is(err, sema.ErrNotHeld) {
			t.Errorf("release: %v, want ErrNotHeld", err)
		}
	})
}

func TestReclaimingOwnExpiredLockForgetsIt(t *testing.T) {
	node := new(fakenode.Node)
	s := session.New(expiringNode{node}, id)
	mustAcquire(t, s, "a")
	if info, err := s.Acquire(t.Context(), "a", "me", timeout); err != nil || info.Status != sema.ForcedReleased {
		t.Fatalf("got %v, %v", info.Status, err)
	}
	if _, err := s.Touch(t.Context(), "a"); err != sema.ErrNotHeld {
		t.Errorf("touch: %v", err)
	}
	expect(t, node, "acquire a seq 1 open 1", "acquire a seq 2 open 2") // Touch sent nothing
}

// expiringNode treats every existing lock as expired.
type expiringNode struct{ *fakenode.Node }

func (f expiringNode) Acquire(ctx context.Context, req wire.AcquireRequest) (sema.Info, error) {
	info, err := f.Node.Acquire(ctx, req)
	if info.Status == sema.OwnedBySomeoneElse {
		f.End(req.Name)
		info.Status = sema.ForcedReleased
	}
	return info, err
}

func TestReleaseWithDoneContextNamesTheFix(t *testing.T) {
	node := new(fakenode.Node)
	s := session.New(node, id)
	mustAcquire(t, s, "a")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	failNext(node, ctx.Err())
	if err := s.Release(ctx, "a"); !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "WithoutCancel") {
		t.Errorf("got %v, want context.Canceled with the fix", err)
	}
}
