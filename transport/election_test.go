package transport_test

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport"
)

// fakeLeaders is a Leaders that returns the leaders that the test sends to elected.
type fakeLeaders struct {
	awaiting chan sema.Leader // receives the argument of each AwaitLeader call
	elected  chan sema.Leader
}

func newFakeLeaders() *fakeLeaders {
	return &fakeLeaders{awaiting: make(chan sema.Leader, 16), elected: make(chan sema.Leader, 16)}
}

func (e *fakeLeaders) AwaitLeader(ctx context.Context, failed sema.Leader) (sema.Leader, error) {
	e.awaiting <- failed
	select {
	case leader := <-e.elected:
		return leader, nil
	case <-ctx.Done():
		return sema.Leader{}, ctx.Err()
	}
}

// loseLeader makes m respond as a follower that has no leader.
func (m *testNode) loseLeader() {
	m.Intercept(func(context.Context, any, func() error) error { return &sema.NotLeaderError{} })
}

func TestCallWaitsForElection(t *testing.T) {
	virtual(t, func(t *testing.T) {
		e := newFakeLeaders()
		leader := serve(t, "n1", nil)
		follower := serveAwaiting(t, "n2", newPeers(t), e)
		follower.loseLeader()
		e.elected <- sema.Leader{ID: "n1", RaftAddr: leader.addr}
		if _, err := follower.client.Acquire(testContext(t), acquireA()); err != nil {
			t.Fatal(err)
		}
		if len(leader.Requests()) != 1 {
			t.Fatalf("the leader received %d requests", len(leader.Requests()))
		}
	})
}

func TestCallWaitsForSuccessorOfDeadLeader(t *testing.T) {
	virtual(t, func(t *testing.T) {
		dead := closedAddr(t)
		e := newFakeLeaders()
		leader := serve(t, "n1", nil)
		follower := serveAwaiting(t, "n2", newPeers(t), e)
		follower.follow("n3", dead)
		e.elected <- sema.Leader{ID: "n1", RaftAddr: leader.addr}
		if _, err := follower.client.Acquire(testContext(t), acquireA()); err != nil {
			t.Fatal(err)
		}
		if failed := <-e.awaiting; failed.ID != "n3" {
			t.Fatalf("waited for a successor of %q, want n3", failed.ID)
		}
	})
}

func TestCallRunsLocallyWhenNodeIsElected(t *testing.T) {
	virtual(t, func(t *testing.T) {
		e := newFakeLeaders()
		m := serveAwaiting(t, "n1", nil, e)
		m.loseLeader()
		done := make(chan error)
		go func() {
			_, err := m.client.Acquire(testContext(t), acquireA())
			done <- err
		}()
		<-e.awaiting
		m.Intercept(nil)
		e.elected <- sema.Leader{ID: "n1", RaftAddr: m.addr}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	})
}

// Without a leader, a call fails shortly before its deadline. If the deadline passed first, the caller
// could not tell that the call had no effect.
func TestCallWithoutALeaderEndsBeforeItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := new(fakenode.Node)
		node.Intercept(func(context.Context, any, func() error) error { return &sema.NotLeaderError{} })
		local := transport.NewLocal(transport.ServerConfig{NodeID: "n1", Backend: node, Leaders: newFakeLeaders()})
		defer local.Stop()
		_, err := local.Acquire(withTimeout(t, time.Second), acquireA())
		if !errors.Is(wire.ErrorFromStatus(err), sema.ErrNotLeader) {
			t.Fatalf("without a leader: %v", err)
		}
	})
}

// While the connection to the leader is being established, a call waits for it. If another leader is
// elected first, the call is forwarded there.
func TestCallWaitsForConnectionToLeader(t *testing.T) {
	for what, tc := range map[string]struct{ connects, most time.Duration }{"slow": {time.Second, 1100 * time.Millisecond}, "unreachable": {time.Hour, 2100 * time.Millisecond}} {
		runVirtual(t, what, func(t *testing.T) {
			leader := serve(t, "n1", nil)
			peers := rpcclient.NewPeers(func(ctx context.Context, addr string) (net.Conn, error) {
				if addr == "first" {
					select {
					case <-time.After(tc.connects):
					case <-ctx.Done():
						return nil, ctx.Err()
					}
				}
				return dialer(t)(ctx, leader.addr)
			})
			e := newFakeLeaders()
			node := new(fakenode.Node)
			node.Intercept(func(context.Context, any, func() error) error {
				return &sema.NotLeaderError{Leader: sema.Leader{ID: "n1", RaftAddr: "first"}}
			})
			local := transport.NewLocal(transport.ServerConfig{NodeID: "n2", Backend: node, Leaders: e, Peers: peers})
			began := time.Now()
			time.AfterFunc(2*time.Second, func() {
				peers.Doubt("first")
				e.elected <- sema.Leader{ID: "n3", RaftAddr: "second"}
			})
			if _, err := local.Acquire(testContext(t), acquireA()); err != nil || time.Since(began) > tc.most {
				t.Errorf("after %v: %v", time.Since(began), err)
			}
			local.Stop()
			_ = peers.Close()
		})
	}
}

func TestCircularLeaderHintsDoNotLoop(t *testing.T) {
	virtual(t, func(t *testing.T) {
		a := newFakeLeaders()
		b := newFakeLeaders()
		peers := newPeers(t)
		one := serveAwaiting(t, "n1", peers, a)
		two := serveAwaiting(t, "n2", peers, b)
		one.follow("n2", two.addr)
		two.follow("n1", one.addr)
		_, err := one.client.Acquire(withTimeout(t, 200*time.Millisecond), acquireA())
		if err == nil {
			t.Fatal("the call succeeded without a leader")
		}
		if n := len(one.Requests()) + len(two.Requests()); n > 2 {
			t.Fatalf("%d requests for one call", n)
		}
	})
}
