package client_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
)

// A node that has just lost its leader is among the first to learn of the next one, and the client is already connected to it.
// If it fails in this way twice, it may be the one that is cut off.
func TestClientStaysOnceAtNodeThatLostItsLeader(t *testing.T) {
	lostLeader := &sema.OutcomeUnknownError{Cause: context.DeadlineExceeded}
	for failures, wantElsewhere := range map[int]int{1: 0, 2: 1} {
		t.Run(fmt.Sprint(failures, " failures"), virtual(func(t *testing.T) {
			node := serve(t, nil)
			other := serve(t, nil)
			node.failNext([]error{lostLeader, lostLeader}[:failures]...)
			mustAcquire(t, dial(t, node.addr, other.addr), "a")
			if got := len(other.acquires()); got != wantElsewhere {
				t.Errorf("the other node got %d acquires, want %d", got, wantElsewhere)
			}
		}))
	}
}

// slowResponse is the time that a busy node takes for each call.
const slowResponse = time.Second

// respondSlowly makes m apply each request after slowResponse.
func (m *testNode) respondSlowly() {
	m.Intercept(func(_ context.Context, _ any, apply func() error) error {
		time.Sleep(slowResponse) // virtual
		return apply()
	})
}

// Another node would only forward the call to the same queue, and the move would cost the busy cluster a connection.
func TestClientStaysOnceAtBusyNodeAfterTimeout(t *testing.T) {
	for _, busy := range []bool{true, false} {
		t.Run(fmt.Sprint("busy=", busy), virtual(func(t *testing.T) {
			node := serve(t, nil)
			other := serve(t, nil)
			c := dialWith(t, client.Config{Endpoints: []string{node.addr, other.addr}, TryTimeout: 2 * slowResponse})
			if busy {
				node.respondSlowly()
			}
			mustAcquire(t, c, "first")
			mustAcquire(t, c, "second")

			var hung atomic.Bool
			node.Intercept(func(ctx context.Context, _ any, apply func() error) error {
				if hung.Swap(true) {
					return apply()
				}
				<-ctx.Done()
				return ctx.Err()
			})
			// The first try gets half of this time, and ends while the slow calls still count as load.
			if _, err := c.Acquire(withTimeout(t, 6*slowResponse), "late", "me", timeout); err != nil {
				t.Fatal(err)
			}
			if stayed := len(other.acquires()) == 0; stayed != busy {
				t.Errorf("the client stayed: %v, want %v", stayed, busy)
			}
		}))
	}
}

// A leader that accepts calls but does not respond is still the one that its followers report. Without a penalty, the
// client would return to it after every call, and each call would wait for a timeout.
func TestClientAvoidsHangingNodeForFiveTimeouts(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		const tryTimeout = 2 * time.Second
		hanging := serve(t, nil)
		hanging.hang()
		follower := serve(t, newPeers(t))
		follower.follow(serve(t, nil).addr, hanging.addr)
		c := dialWith(t, client.Config{Endpoints: []string{hanging.addr, follower.addr}, TryTimeout: tryTimeout})
		triesAfter := func(d time.Duration) int {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(tryTimeout / 10) { // virtual
				mustAcquire(t, c, time.Now().Format(time.StampMilli))
			}
			return len(hanging.acquires())
		}
		if got := triesAfter(5 * tryTimeout); got != 1 {
			t.Errorf("the hanging node got %d tries during its penalty, want only the first", got)
		}
		if got := triesAfter(2 * tryTimeout); got != 2 {
			t.Errorf("the hanging node got %d tries, want a second after its penalty", got)
		}
	})
}

// After a failover under load, all clients learn the leader's address at once. Their handshakes would overload it.
func TestClientsOfBusyFollowerRarelyDialLeader(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		leader := serve(t, nil)
		behindFollower := serve(t, nil) // the same leader, at its Raft address
		follower := serve(t, newPeers(t))
		var dials atomic.Int64
		clients := make([]*client.Client, 20)
		for i := range clients {
			clients[i] = dialWith(t, client.Config{Endpoints: []string{follower.addr, leader.addr},
				DialOptions: []grpc.DialOption{countDials(&dials, leader.addr)}})
		}
		acquireInAll := func(name string) {
			var wg sync.WaitGroup
			for i, c := range clients {
				wg.Go(func() {
					if _, err := c.Acquire(t.Context(), fmt.Sprint(name, i), "me", time.Hour); err != nil {
						t.Error(err)
					}
				})
			}
			wg.Wait()
			time.Sleep(slowResponse / 10) // virtual; lets the clients dial
		}
		follower.respondSlowly()
		acquireInAll("first")
		acquireInAll("second")

		behindFollower.respondSlowly()
		follower.follow(behindFollower.addr, leader.addr)
		acquireInAll("busy")
		// Each client dials with a chance of 1 in 256, so half of them do less than once in 10^18 runs.
		if got := dials.Load(); got >= int64(len(clients)/2) {
			t.Errorf("%d of %d clients dialed the leader while calls were slow", got, len(clients))
		}

		behindFollower.failNext()
		time.Sleep(time.Minute) // virtual
		acquireInAll("idle")
		if got := dials.Load(); got != int64(len(clients)) {
			t.Errorf("%d of %d clients dialed the leader after the load had ended", got, len(clients))
		}
	})
}
