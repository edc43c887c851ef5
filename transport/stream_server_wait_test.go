package transport_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/server/dispatch"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

// waitStartingNode is a startingNode that also starts waits. Like a real node, it completes a call in
// EndWait.
type waitStartingNode struct {
	*startingNode
	ended chan error
}

func newWaitStarter() waitStartingNode { return waitStartingNode{newStarter(), make(chan error, 1000)} }

func (w waitStartingNode) StartWait(s *wire.Started) bool {
	s.Handle = new(sync.Once)
	w.started <- s
	return true
}

func (w waitStartingNode) EndWait(s *wire.Started, cause error) {
	s.Handle.(*sync.Once).Do(func() {
		w.ended <- cause
		s.Err = &sema.OutcomeUnknownError{Cause: cause}
		s.By.Answered()
	})
}

// An asynchronous wait reports its queue position and its grant, and reserves memory until it
// completes.
func TestExchangeWaitsWithoutAGoroutine(t *testing.T) {
	virtual(t, func(t *testing.T) {
		w := newWaitStarter()
		waits := dispatch.NewWaits("n1", 2*dispatch.StartedBytes)
		node := serveWith(t, transport.ServerConfig{NodeID: "n1", Backend: w, Waits: waits})
		k := openTestExchange(t, testContext(t), node.client)
		k.send(waitCall(1, 1), waitCall(2, 2), waitCall(3, 3))
		if err := k.errorOfNext(3); !errors.Is(err, sema.ErrFull) {
			t.Errorf("wait beyond the limit: got %v, want ErrFull", err)
		}
		first := w.next(t)
		second := w.next(t)
		if now, most := waits.Read(); now != 2 || most != 2 {
			t.Errorf("got %d waiting calls with a limit of %d", now, most)
		}
		first.By.(wire.PlaceAsker).Placed(sema.Place{Position: 3, Holder: sema.Info{Status: sema.Acquired, Name: "a", Owner: "o", Token: 1}})
		if a := k.response(1); a.GetWait().GetPosition() != 3 || a.GetWait().GetHolder().GetOwner() != "o" {
			t.Errorf("got %v, want position 3", a)
		}
		grant(first)
		if a := k.response(1); a.GetWait().GetInfo().GetToken() != 7 {
			t.Errorf("got %v, want token 7", a)
		}
		grant(second)
		k.response(2)
		if now, _ := waits.Read(); now != 0 {
			t.Errorf("got %d waiting calls after the grants, want 0", now)
		}
	})
}

// The backend receives the reason why a wait ended, which determines whether the waiter keeps its
// position.
func TestAsyncWaitEndsWithCause(t *testing.T) {
	ends := func(t *testing.T, w waitStartingNode, want error) {
		t.Helper()
		if err := testutil.Receive(t, "EndWait", w.ended); err != want {
			t.Errorf("got cause %v, want %v", err, want)
		}
	}
	timed := func(id uint64, limit time.Duration) *semav1.Call {
		c := waitCall(id, byte(id))
		c.TimeoutMicros = uint64(limit.Microseconds())
		return c
	}
	runVirtual(t, "cancel, timeout and disconnect", func(t *testing.T) {
		w := newWaitStarter()
		ctx, disconnect := context.WithCancel(testContext(t))
		k := openTestExchange(t, ctx, serveBackend(t, "n1", w, nil, nil).client)
		k.send(waitCall(1, 1), cancelCall(1))
		ends(t, w, context.Canceled)
		k.send(timed(2, 50*time.Millisecond), cancelCall(2)) // so close to its deadline that it counts as timed out
		ends(t, w, context.DeadlineExceeded)
		k.send(timed(3, time.Millisecond))
		ends(t, w, context.DeadlineExceeded)
		if err := k.errorOfNext(3); !errors.Is(err, sema.ErrOutcomeUnknown) {
			t.Errorf("unexpected response %v", err)
		}
		for range 3 {
			w.next(t)
		}
		k.send(waitCall(4, 4))
		w.next(t)
		disconnect()
		ends(t, w, context.Canceled)
	})
	runVirtual(t, "node stops", func(t *testing.T) {
		w := newWaitStarter()
		node := serveBackend(t, "n1", w, nil, nil)
		k := openTestExchange(t, testContext(t), node.client)
		k.send(waitCall(1, 1))
		w.next(t)
		go node.kill()
		ends(t, w, context.Canceled)
	})
	runVirtual(t, "permission revoked", func(t *testing.T) {
		w := newWaitStarter()
		g := serveSecured(t, true, func(cfg *transport.ServerConfig) { cfg.Backend = w })
		k := openTestExchange(t, testContext(t), g.client(shipping))
		for id, name := range []string{"shipping/1", "public"} {
			c := waitCall(uint64(id), byte(id+1))
			c.GetWait().Name = name
			k.send(c)
			if call := w.next(t); call.Account.Identity != "shipping" {
				t.Errorf("got account %+v, want shipping", call.Account)
			}
		}
		g.reload(strings.ReplaceAll(rules, `"shipping/"`, `"else/"`))
		ends(t, w, context.Canceled)
		k.errorOfNext(0)
		if n := len(w.ended); n != 0 {
			t.Errorf("%d permitted waits were also ended", n)
		}
	})
}

// A follower forwards all waits on one stream, and one goroutine watches for a new leader on behalf of
// all of them.
func TestFollowerForwardsWaitsOnOneStream(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		const waits = 20
		e := newFakeLeaders()
		calls := dispatch.NewCalls()
		leader := serveWith(t, transport.ServerConfig{NodeID: "n1", Calls: calls, FromNodes: true})
		follower := serveAwaiting(t, "n2", newPeers(t), e)
		holdA(t, leader.client)
		follower.follow("n1", leader.addr)
		ctx := testContext(t)
		k := openTestExchange(t, ctx, follower.client)
		var ids []uint64
		for id := range uint64(waits) {
			k.send(waitCall(id, byte(id+100)))
			ids = append(ids, id)
		}
		k.expectPositions(ids...)
		if open, exchanges := calls.Open(); open != waits || exchanges != 1 {
			t.Errorf("%d calls are open at the leader, on %d streams", open, exchanges)
		}
		<-e.awaiting
		if n := len(e.awaiting); n != 0 {
			t.Errorf("got %d more calls of AwaitLeader, want none", n)
		}
		e.elected <- sema.Leader{ID: "n3", RaftAddr: "127.0.0.1:1"}
		for range waits {
			if err := k.nextFailure(); !errors.Is(err, sema.ErrOutcomeUnknown) {
				t.Errorf("after the leader change: %v", err)
			}
		}
	})
}
