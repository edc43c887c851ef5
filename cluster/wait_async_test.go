package cluster_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// A waitMethod returns a function with the behavior of the node's Wait.
type waitMethod func(n *cluster.Node) func(ctx context.Context, req wire.AcquireRequest, notify func(sema.Place)) (sema.Info, error)

// forWaitMethods runs test in virtual time for each of the leader's two implementations of a wait: the
// one that blocks a goroutine, and the one that uses callbacks.
func forWaitMethods(t *testing.T, test func(t *testing.T, wait waitMethod)) {
	runSimulated(t, "blocking", func(t *testing.T) {
		test(t, func(n *cluster.Node) func(context.Context, wire.AcquireRequest, func(sema.Place)) (sema.Info, error) {
			return n.Backend().Wait
		})
	})
	runSimulated(t, "asynchronous", func(t *testing.T) { test(t, asyncWait) })
}

// An asyncCall receives the callbacks of an asynchronous call.
type asyncCall struct {
	wire.Started
	done   chan struct{}
	notify func(sema.Place)
}

func (a *asyncCall) Answered() { close(a.done) } // panics on a second response

func (a *asyncCall) Placed(p sema.Place) {
	if a.notify != nil {
		a.notify(p)
	}
}

// asyncWait is the waitMethod that uses StartWait and EndWait, as the stream server does.
func asyncWait(n *cluster.Node) func(context.Context, wire.AcquireRequest, func(sema.Place)) (sema.Info, error) {
	return func(ctx context.Context, req wire.AcquireRequest, notify func(sema.Place)) (sema.Info, error) {
		b := n.Backend()
		a := &asyncCall{done: make(chan struct{}), notify: notify}
		a.Call = wire.Call{Method: wire.MethodWait, Name: req.Name, Owner: req.Owner, Timeout: req.Timeout, Attempt: req.Attempt, Retry: req.Retry, Positions: req.Positions}
		a.Deadline, _ = ctx.Deadline()
		a.By = a
		if !b.StartWait(&a.Started) {
			return n.Backend().Wait(ctx, req, notify)
		}
		select {
		case <-a.done:
		case <-ctx.Done():
			b.EndWait(&a.Started, ctx.Err())
			<-a.done
		}
		return a.Info, a.Err
	}
}

// Waits return when their node loses leadership. A retry of the same attempt resumes its queue position
// at the next leader.
func TestWaitsEndWithLeadership(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	forWaitMethods(t, func(t *testing.T, wait waitMethod) {
		h := startHarness(t, 3, nil)
		old := h.leader()
		const name = "a"
		held := acquire(t, old, name, "holder", time.Minute)
		left := wait.enqueue(t.Context(), t, old, name, "next", 1, false)
		old.HandOver()
		if err := <-left; !errors.Is(err, sema.ErrOutcomeUnknown) {
			t.Fatalf("wait at the old leader: got %v, want ErrOutcomeUnknown", err)
		}
		var leader *cluster.Node
		testutil.Eventually(t, "another node is the leader", func() error {
			leader = h.leader()
			_, err := leader.Get(t.Context(), name)
			if errors.Is(err, sema.ErrNotFound) {
				t.Fatalf("the next leader reports the held lock as free: %v", err)
			}
			return err
		})
		again := wait.enqueue(t.Context(), t, leader, name, "next", 1, true)
		if _, err := leader.Backend().Release(t.Context(), wire.ReleaseRequest{Name: name, Token: held.Token}); err != nil {
			t.Fatal(err)
		}
		if err := <-again; err != nil {
			t.Fatal(err)
		}
	})
}
