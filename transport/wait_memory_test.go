package transport_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/server/dispatch"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

// retriedWait returns a wait that may already be queued.
func retriedWait(id uint64, client byte) *semav1.Call {
	c := waitCall(id, client)
	c.GetWait().Attempt.Retry = true
	return c
}

// Every kind of wait reserves memory. If none is left, a wait is rejected without being queued, until
// another wait ends.
func TestWaitsAreRejectedAtMemoryLimit(t *testing.T) {
	virtual(t, func(t *testing.T) {
		waits := dispatch.NewWaits("n1", 4*dispatch.WaitBytes)
		node := serveWith(t, transport.ServerConfig{NodeID: "n1", Waits: waits})
		ctx := testContext(t)
		holdA(t, node.client)
		k := openTestExchange(t, ctx, node.client)
		k.send(waitCall(1, 1), waitCall(2, 2))
		k.expectPositions(1, 2)
		own, disconnect := context.WithCancel(ctx)
		expectPosition(t, startWait(t, own, node.client, waitForA(3, false)), 3, "me")
		expectPosition(t, startWait(t, ctx, node.client, waitForA(4, false)), 4, "me")
		if now, most := node.server.Waits(); now != 4 || most != 4 {
			t.Errorf("got %d waiting calls with a limit of %d", now, most)
		}

		var full *sema.FullError
		k.send(waitCall(5, 5))
		if err := k.errorOfNext(5); !errors.As(err, &full) || !strings.Contains(full.Of, "node n1") || full.Used != full.Most || full.Most != 4*dispatch.WaitBytes || full.Advice == "" {
			t.Errorf("fifth wait: got %v, want a FullError", err)
		}
		expectEnd(t, startWait(t, ctx, node.client, waitForA(6, false)), sema.ErrFull)
		k.send(retriedWait(7, 17)) // retries may use a quarter more
		k.expectPositions(7)
		k.send(retriedWait(8, 8))
		if err := k.errorOfNext(8); !errors.Is(err, sema.ErrOutcomeUnknown) || errors.Is(err, sema.ErrFull) {
			t.Errorf("retry beyond the limit: got %v, want ErrOutcomeUnknown", err)
		}
		for _, req := range node.Requests() {
			if w, ok := req.(fakenode.Wait); ok && (w.Attempt.Client == sema.ClientID(id16(5)) || w.Attempt.Client == sema.ClientID(id16(6)) || w.Attempt.Client == sema.ClientID(id16(8))) {
				t.Errorf("a rejected wait reached the backend: %+v", w)
			}
		}

		k.send(cancelCall(1), cancelCall(7))
		disconnect()
		testutil.Until(t, "the canceled waits have ended", func() bool { now, _ := waits.Read(); return now <= 2 })
		k.send(waitCall(9, 9))
		k.expectPositions(9)
	})
}

// Forwarding a wait needs additional memory. If none is left, the wait is not forwarded.
func TestForwardedWaitsTakeMoreMemory(t *testing.T) {
	virtual(t, func(t *testing.T) {
		leader := serve(t, "n1", nil)
		holdA(t, leader.client)
		waits := dispatch.NewWaits("n2", 2*dispatch.WaitBytes+dispatch.ForwardedBytes)
		follower := serveWith(t, transport.ServerConfig{NodeID: "n2", Peers: newPeers(t), Waits: waits})
		follower.follow("n1", leader.addr)
		k := openTestExchange(t, testContext(t), follower.client)
		k.send(waitCall(1, 1))
		k.expectPositions(1)
		if now, most := waits.Read(); now != 1 || most != 1 {
			t.Errorf("got %d waiting calls with a limit of %d", now, most)
		}
		before := len(leader.Requests())
		k.send(waitCall(2, 2))
		if err := k.errorOfNext(2); !errors.Is(err, sema.ErrFull) || !strings.Contains(err.Error(), "node n2") {
			t.Errorf("second wait: got %v, want ErrFull from n2", err)
		}
		if n := len(leader.Requests()); n != before {
			t.Errorf("the leader received %d more requests", n-before)
		}
	})
}

// A waiter that a full leader sends to another node comes back through that node.
func TestFullLeaderAcceptsForwardedRetry(t *testing.T) {
	virtual(t, func(t *testing.T) {
		leader := serveWith(t, transport.ServerConfig{NodeID: "n1", FromNodes: true, Waits: dispatch.NewWaits("n1", 8*dispatch.WaitBytes)})
		holdA(t, leader.client)
		direct := openTestExchange(t, testContext(t), leader.client)
		for id := uint64(1); id <= 10; id++ {
			direct.send(retriedWait(id, byte(20+id)))
			direct.expectPositions(id)
		}
		direct.send(retriedWait(11, 11))
		if err := direct.errorOfNext(11); !errors.Is(err, sema.ErrOutcomeUnknown) {
			t.Fatalf("at the leader: got %v, want ErrOutcomeUnknown", err)
		}
		follower := serveWith(t, transport.ServerConfig{NodeID: "n2", Peers: newPeers(t)})
		follower.follow("n1", leader.addr)
		forwarded := openTestExchange(t, testContext(t), follower.client)
		forwarded.send(retriedWait(11, 11))
		forwarded.expectPositions(11)
	})
}

// expectPositions waits until each of these calls has received a queue position. Any other response
// fails the test.
func (k *testExchange) expectPositions(ids ...uint64) {
	k.t.Helper()
	for queued := map[uint64]bool{}; !containsAll(queued, ids); {
		a := k.next()
		if a.GetWait().GetPosition() == 0 {
			k.t.Fatalf("got %v, want a position for each of %v", a, ids)
		}
		queued[a.GetId()] = true
	}
}

func containsAll(queued map[uint64]bool, ids []uint64) bool {
	return !slices.ContainsFunc(ids, func(id uint64) bool { return !queued[id] })
}
