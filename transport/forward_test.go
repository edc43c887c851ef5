package transport_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

func acquireA() *semav1.AcquireRequest {
	return &semav1.AcquireRequest{Name: "a", Owner: "me", Timeout: durationpb.New(30 * time.Second),
		Attempt: &semav1.Attempt{Client: id16(7), Seq: 3, LowestOpen: 2, Retry: true}}
}

func id16(b byte) []byte {
	id := make([]byte, 16)
	id[0] = b
	return id
}

func TestFollowerForwardsEveryMethod(t *testing.T) {
	virtual(t, func(t *testing.T) {
		leader := serve(t, "n1", nil)
		follower := serve(t, "n2", newPeers(t))
		follower.follow("n1", leader.addr)
		ctx := testContext(t)
		acquired, err := follower.client.Acquire(ctx, acquireA())
		if err != nil || acquired.GetInfo().GetStatus() != semav1.Status_ACQUIRED {
			t.Fatalf("acquire: %v, %v", acquired, err)
		}
		token := acquired.GetInfo().GetToken()
		calls := []func() error{
			func() error {
				_, err := follower.client.Touch(ctx, &semav1.TouchRequest{Name: "a", Token: token})
				return err
			},
			func() error { _, err := follower.client.Get(ctx, &semav1.GetRequest{Name: "a"}); return err },
			func() error { _, err := follower.client.List(ctx, &semav1.ListRequest{}); return err },
			func() error { _, err := follower.client.Status(ctx, &semav1.StatusRequest{}); return err },
			func() error {
				_, err := follower.client.Release(ctx, &semav1.ReleaseRequest{Name: "a", Token: token + 1})
				return err
			},
			func() error {
				_, err := follower.client.ForceRelease(ctx, &semav1.ForceReleaseRequest{Name: "a", Token: token})
				return err
			},
		}
		for i, call := range calls {
			if err := wire.ErrorFromStatus(call()); err != nil && !(i == 4 && errors.Is(err, sema.ErrNotHeld)) {
				t.Errorf("call %d: %v", i, err)
			}
		}
		if received, forwarded := fmt.Sprint(follower.Requests()), fmt.Sprint(leader.Requests()); received != forwarded {
			t.Errorf("the leader received\n%s\nwant\n%s", forwarded, received)
		}
		want := wire.AcquireRequest{Name: "a", Owner: "me", Timeout: 30 * time.Second, Retry: true,
			Attempt: sema.Attempt{Client: sema.ClientID(id16(7)), Seq: 3, LowestOpen: 2}}
		if got := leader.Requests()[0]; got != want {
			t.Errorf("the leader received %+v, want %+v", got, want)
		}
	})
}

func TestResponseHeaderNamesNodeAndLeader(t *testing.T) {
	virtual(t, func(t *testing.T) {
		leader := serve(t, "n1", nil)
		follower := serve(t, "n2", newPeers(t))
		follower.follow("n1", leader.addr)
		for _, tc := range []struct {
			target *testNode
			leader []string
		}{{leader, nil}, {follower, []string{"clients.of.n1:1"}}} {
			var header metadata.MD
			if _, err := tc.target.client.Acquire(testContext(t), acquireA(), grpc.Header(&header)); err != nil {
				t.Fatal(err)
			}
			if got := header.Get(wire.NodeKey); len(got) != 1 || got[0] != "n1" {
				t.Errorf("call to %s: node header is %q, want n1", tc.target.id, got)
			}
			if got := header.Get(wire.LeaderKey); fmt.Sprint(got) != fmt.Sprint(tc.leader) {
				t.Errorf("call to %s: leader header is %q, want %q", tc.target.id, got, tc.leader)
			}
		}
	})
}

func TestCallIsForwardedOnlyOnce(t *testing.T) {
	virtual(t, func(t *testing.T) {
		one := serve(t, "n1", newPeers(t))
		two := serve(t, "n2", newPeers(t))
		one.follow("n2", two.addr)
		two.follow("n1", one.addr) // each node considers the other the leader
		_, err := one.client.Acquire(testContext(t), acquireA())
		if notLeader, ok := errors.AsType[*sema.NotLeaderError](wire.ErrorFromStatus(err)); !ok || notLeader.Leader.ID != "n1" {
			t.Errorf("got %v, want the second node's NotLeaderError", err)
		}
		if a, b := len(one.Requests()), len(two.Requests()); a != 1 || b != 1 {
			t.Errorf("the nodes received %d and %d requests, want one each", a, b)
		}
	})
}

func TestDeadlineIsForwarded(t *testing.T) {
	virtual(t, func(t *testing.T) {
		leader := serve(t, "n1", nil)
		follower := serve(t, "n2", newPeers(t))
		follower.follow("n1", leader.addr)
		left := make(chan time.Duration, 1)
		leader.Intercept(func(ctx context.Context, _ any, apply func() error) error {
			deadline, ok := ctx.Deadline()
			if !ok {
				t.Error("no deadline")
			}
			left <- time.Until(deadline)
			return apply()
		})
		if _, err := follower.client.Acquire(withTimeout(t, time.Hour), acquireA()); err != nil {
			t.Fatal(err)
		}
		if d := <-left; d != time.Hour {
			t.Errorf("%v left at the leader, want the client's hour", d)
		}

		leader.Intercept(func(ctx context.Context, _ any, _ func() error) error {
			<-ctx.Done()
			return ctx.Err()
		})
		if _, err := follower.client.Acquire(withTimeout(t, 100*time.Millisecond), acquireA()); status.Code(err) != codes.DeadlineExceeded {
			t.Errorf("got %v, want DeadlineExceeded", err)
		}
	})
}

func TestLeaderErrorsAreRelayedUnchanged(t *testing.T) {
	virtual(t, func(t *testing.T) {
		leader := serve(t, "n1", nil)
		follower := serve(t, "n2", newPeers(t))
		follower.follow("n1", leader.addr)
		for _, row := range wireErrors {
			leader.Intercept(func(context.Context, any, func() error) error {
				return fmt.Errorf("from the leader: %w", row.sentinel)
			})
			_, direct := leader.client.Acquire(testContext(t), acquireA())
			_, forwarded := follower.client.Acquire(testContext(t), acquireA())
			sameText := row.sentinel == sema.ErrNotLeader || direct.Error() == forwarded.Error() // each node uses its own text for ErrNotLeader
			if direct == nil || forwarded == nil || !sameText ||
				!errors.Is(wire.ErrorFromStatus(forwarded), row.sentinel) {
				t.Errorf("%v: got %v directly and %v through the follower", row.sentinel, direct, forwarded)
			}
		}
	})
}

func TestForwardingFailuresReportOutcome(t *testing.T) {
	runVirtual(t, "leader unreachable", func(t *testing.T) {
		follower := serve(t, "n2", newPeers(t))
		follower.follow("n1", closedAddr(t))
		_, err := follower.client.Acquire(testContext(t), acquireA())
		if err := wire.ErrorFromStatus(err); !errors.Is(err, sema.ErrNotLeader) || errors.Is(err, sema.ErrOutcomeUnknown) {
			t.Errorf("got %v, want ErrNotLeader", err)
		}
	})
	runVirtual(t, "leader dies during the call", func(t *testing.T) {
		leader := serve(t, "n1", nil)
		follower := serve(t, "n2", newPeers(t))
		follower.follow("n1", leader.addr)
		leader.Intercept(func(ctx context.Context, _ any, _ func() error) error {
			go leader.kill()
			<-ctx.Done()
			return ctx.Err()
		})
		_, err := follower.client.Acquire(testContext(t), acquireA())
		if err := wire.ErrorFromStatus(err); !errors.Is(err, sema.ErrOutcomeUnknown) {
			t.Errorf("got %v, want ErrOutcomeUnknown", err)
		}
	})
	runVirtual(t, "leader returns an internal error", func(t *testing.T) {
		leader := serve(t, "n1", nil)
		follower := serve(t, "n2", newPeers(t))
		follower.follow("n1", leader.addr)
		leader.Intercept(func(context.Context, any, func() error) error { return errors.New("internal error") })
		_, err := follower.client.Acquire(testContext(t), acquireA())
		if err := wire.ErrorFromStatus(err); !errors.Is(err, sema.ErrOutcomeUnknown) {
			t.Errorf("got %v, want ErrOutcomeUnknown", err)
		}
	})
	runVirtual(t, "follower stops", func(t *testing.T) {
		peers := newPeers(t)
		follower := serve(t, "n2", peers)
		follower.follow("n1", "127.0.0.1:1")
		_ = peers.Close()
		_, err := follower.client.Acquire(testContext(t), acquireA())
		if err := wire.ErrorFromStatus(err); !errors.Is(err, sema.ErrClosed) {
			t.Errorf("got %v, want ErrClosed", err)
		}
	})
}

// If a leader is deposed during a call, the outcome is unknown. It must not forward the call to the new
// leader, which could execute it a second time.
func TestUnknownOutcomeIsNotForwarded(t *testing.T) {
	virtual(t, func(t *testing.T) {
		deposed := serve(t, "n2", newPeers(t))
		leader := serve(t, "n1", nil)
		deposed.Intercept(func(context.Context, any, func() error) error {
			return &sema.OutcomeUnknownError{Cause: &sema.NotLeaderError{Leader: sema.Leader{ID: "n1", RaftAddr: leader.addr}}}
		})
		_, err := deposed.client.Acquire(testContext(t), acquireA())
		if !errors.Is(wire.ErrorFromStatus(err), sema.ErrOutcomeUnknown) || len(leader.Requests()) != 0 {
			t.Errorf("got %v and %d requests at the new leader, want an unknown outcome and none", err, len(leader.Requests()))
		}
	})
}

func TestFollowerWithoutPeersReturnsLeaderHint(t *testing.T) {
	virtual(t, func(t *testing.T) {
		follower := serve(t, "n2", nil)
		follower.follow("n1", "10.0.0.1:7500")
		_, err := follower.client.Acquire(testContext(t), acquireA())
		if notLeader, ok := errors.AsType[*sema.NotLeaderError](wire.ErrorFromStatus(err)); !ok || notLeader.Leader.GRPCAddr != "clients.of.n1:1" {
			t.Errorf("got %v", err)
		}
	})
}

func TestSentDistinguishesUnsentCalls(t *testing.T) {
	virtual(t, func(t *testing.T) {
		node := serve(t, "n1", nil)
		for _, tc := range []struct {
			what  string
			error error
			want  bool
		}{{"succeeded", nil, true}, {"rejected by the node", sema.ErrOverloaded, true}, {"lost", fakenode.ErrLost, true}} {
			node.Intercept(func(context.Context, any, func() error) error { return tc.error })
			ctx, sent := rpcclient.WatchSent(testContext(t))
			_, _ = node.client.Release(ctx, &semav1.ReleaseRequest{Name: "a"})
			if sent.Maybe() != tc.want {
				t.Errorf("%s: sent is %v", tc.what, sent.Maybe())
			}
		}
		node.kill()
		testutil.Until(t, "the client notices the closed connection", func() bool { return node.conn.GetState() != connectivity.Ready })
		ctx, sent := rpcclient.WatchSent(testContext(t))
		if _, err := node.client.Release(ctx, &semav1.ReleaseRequest{Name: "a"}); err == nil {
			t.Fatal("a call to a stopped node succeeded")
		}
		if sent.Maybe() {
			t.Error("a refused connection counts as sent")
		}
	})
}

// A wait is forwarded at most once, like any other call. Otherwise two nodes that each consider the
// other the leader would forward it forever.
func TestWaitIsForwardedOnlyOnce(t *testing.T) {
	virtual(t, func(t *testing.T) {
		visited := make(chan string, 100)
		follow := func(m, leader *testNode) {
			m.Intercept(func(context.Context, any, func() error) error {
				select {
				case visited <- m.id:
				default:
				}
				return &sema.NotLeaderError{Leader: sema.Leader{ID: leader.id, RaftAddr: leader.addr}}
			})
		}
		one := serve(t, "n1", newPeers(t))
		two := serve(t, "n2", newPeers(t))
		follow(one, two)
		follow(two, one)
		_, err := drain(testContext(t), one.client, &semav1.WaitRequest{Name: "a", Owner: "me", Timeout: durationpb.New(30 * time.Second),
			Attempt: &semav1.Attempt{Client: id16(7), Seq: 3, LowestOpen: 2}})
		if !errors.Is(wire.ErrorFromStatus(err), sema.ErrNotLeader) {
			t.Errorf("error %v", err)
		}
		if n := len(visited); n != 2 {
			t.Errorf("the nodes received %d requests, want one each", n)
		}
	})
}
