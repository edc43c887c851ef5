package cluster_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/transport"
)

// A waitMethod returns a function with the behavior of the node's Wait.
type waiting func(n *cluster.Node) func(ctx context.Context, req transport.AcquireRequest, told func(sema.Place)) (sema.Info, error)

// forWaitMethods runs test in virtual time for each of the leader's two implementations of a wait: the
// one that blocks a goroutine, and the one that uses callbacks.
func eachWay(t *testing.T, test func(t *testing.T, wait waiting)) {
	runSimulated(t, "blocking", func(t *testing.T) {
		test(t, func(n *cluster.Node) func(context.Context, transport.AcquireRequest, func(sema.Place)) (sema.Info, error) {
			return n.Backend().Wait
		})
	})
	runSimulated(t, "asynchronous", func(t *testing.T) { test(t, startWaits) })
}

// An asyncCall receives the callbacks of an asynchronous call.
type asker struct {
	transport.Started
	answered chan struct{}
	told     func(sema.Place)
}

func (a *asker) Answered() { close(a.answered) } // panics on a second response

func (a *asker) Placed(p sema.Place) {
	if a.told != nil {
		a.told(p)
	}
}

// asyncWait is the waitMethod that uses StartWait and EndWait, as the stream server does.
func startWaits(n *cluster.Node) func(context.Context, transport.AcquireRequest, func(sema.Place)) (sema.Info, error) {
	return func(ctx context.Context, req transport.AcquireRequest, told func(sema.Place)) (sema.Info, error) {
		b := n.Backend().(transport.WaitStarter)
		a := &asker{answered: make(chan struct{}), told: told}
		a.Call = transport.Call{Method: transport.MethodWait, Name: req.Name, Owner: req.Owner, Timeout: req.Timeout, Attempt: req.Attempt, Retry: req.Retry, Positions: req.Positions}
		a.Deadline, _ = ctx.Deadline()
		a.By = a
		if !b.StartWait(&a.Started) {
			return n.Backend().Wait(ctx, req, told)
		}
		select {
		case <-a.answered:
		case <-ctx.Done():
			b.EndWait(&a.Started, ctx.Err())
			<-a.answered
		}
		return a.Info, a.Err
	}
}

// Waits return when their node loses leadership. A retry of the same attempt resumes its queue position
// at the next leader.
func TestWaitsEndWithLeadership(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	eachWay(t, func(t *testing.T, wait waiting) {
		h := startHarness(t, 3, nil)
		old := h.leader()
		const name = "a"
		held := acquire(t, old, name, "holder", time.Minute)
		left := wait.at(t.Context(), t, old, name, "next", 1, false)
		old.HandOver()
		if err := <-left; !errors.Is(err, sema.ErrOutcomeUnknown) {
			t.Fatalf("wait at the old leader: got %v, want ErrOutcomeUnknown", err)
		}
		var leader *cluster.Node
		testutil.Eventually(t, "another node is the leader", func() error {
			leader = h.leader()
			_, err := leader.Get(t.Context(), name)
			return err
		})
		again := wait.at(t.Context(), t, leader, name, "next", 1, true)
		if _, err := leader.Backend().Release(t.Context(), transport.ReleaseRequest{Name: name, Token: held.Token}); err != nil {
			t.Fatal(err)
		}
		if err := <-again; err != nil {
			t.Fatal(err)
		}
	})
}
