package session_test

import (
	"context"
	"errors"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/session"
	"github.com/semanode/sema/internal/testkit/fakenode"
)

func TestForksShareAttemptsButNotLocks(t *testing.T) {
	node := new(fakenode.Node)
	s := session.New(node, id)
	fork := s.Fork()
	mustAcquire(t, s, "a")
	mustAcquire(t, fork, "b")
	if _, err := fork.Touch(t.Context(), "a"); !errors.Is(err, sema.ErrNotHeld) {
		t.Errorf("a fork's Touch of its parent's lock = %v, want ErrNotHeld", err)
	}
	if err := s.Release(t.Context(), "b"); !errors.Is(err, sema.ErrNotHeld) {
		t.Errorf("Release of a fork's lock = %v, want ErrNotHeld", err)
	}
	expect(t, node, "acquire a seq 1 open 1", "acquire b seq 2 open 2", "release b token 0 seq 0 open 3")
}

// Two Isolate calls share one Service. The first loses its lock and returns while the second is
// running. Its release must not free the second call's lock.
func TestIsolateDoesNotReleaseSuccessorsLock(t *testing.T) {
	node := new(fakenode.Node)
	s := session.New(node, id)
	secondAtWork := make(chan sema.Info)
	firstDone := make(chan struct{})
	second := make(chan error, 1)
	_, err := sema.Isolate(t.Context(), s, "a", "first", func(context.Context, sema.Info) (int, error) {
		node.End("a")
		go func() {
			_, err := sema.Isolate(t.Context(), s, "a", "second", func(_ context.Context, hold sema.Info) (int, error) {
				secondAtWork <- hold
				<-firstDone
				return 0, nil
			}, sema.IsolateOptions{})
			second <- err
		}()
		<-secondAtWork
		return 0, nil
	}, sema.IsolateOptions{})
	if !errors.Is(err, sema.ErrLost) {
		t.Errorf("first Isolate: %v, want ErrLost", err)
	}
	if node.Holder("a").Owner != "second" {
		t.Errorf("held by %+v, want the second Isolate", node.Holder("a"))
	}
	close(firstDone)
	if err := <-second; err != nil {
		t.Errorf("second Isolate: %v", err)
	}
}

// The lock is revoked, and another client acquires and releases the semaphore before the work returns.
// The semaphore is then free, but Isolate must still report the loss.
func TestIsolateReportsLossAfterSuccessorReleased(t *testing.T) {
	node := new(fakenode.Node)
	_, err := sema.Isolate(t.Context(), session.New(node, id), "a", "first", func(context.Context, sema.Info) (int, error) {
		node.End("a")
		other := session.New(node, session.NewClientID())
		mustAcquire(t, other, "a")
		return 0, other.Release(t.Context(), "a")
	}, sema.IsolateOptions{})
	if !errors.Is(err, sema.ErrLost) {
		t.Errorf("got %v, want ErrLost", err)
	}
}
