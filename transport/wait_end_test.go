package transport_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// stopInTime stops a node, and fails the test if that takes the whole grace period.
func stopInTime(t testing.TB, m *testNode) {
	t.Helper()
	grace := testContext(t)
	m.server.Stop(grace)
	if grace.Err() != nil {
		t.Error("Stop took its whole grace period")
	}
}

func TestStopEndsWaitsAsUnknown(t *testing.T) {
	testutil.Slow(t)
	for _, tc := range []struct {
		what string
		stop func(leader, follower *testNode) *testNode
	}{
		{"leader", func(leader, _ *testNode) *testNode { return leader }},
		{"follower", func(_, follower *testNode) *testNode { return follower }},
	} {
		runVirtual(t, tc.what, func(t *testing.T) {
			leader := serve(t, "n1", nil)
			follower := serveAwaiting(t, "n2", newPeers(t), newFakeLeaders())
			follower.follow("n1", leader.addr)
			holdA(t, leader.client)
			stopped := tc.stop(leader, follower)
			waits := make([]waitStream, 10)
			for i := range waits {
				target := []*testNode{stopped, follower}[i%2] // alternately the stopping node and the follower
				waits[i] = startWait(t, testContext(t), target.client, waitForA(byte(20+i), false))
				expectPosition(t, waits[i], uint32(i+1), "me")
			}
			stopInTime(t, stopped)
			for _, wait := range waits {
				expectEnd(t, wait, sema.ErrOutcomeUnknown)
			}
		})
	}
}

// A call that is still waiting for a leader has had no effect, so it fails with ErrNotLeader.
func TestStopEndsAWaitWithoutALeader(t *testing.T) {
	virtual(t, func(t *testing.T) {
		e := newFakeLeaders()
		m := serveAwaiting(t, "n1", newPeers(t), e)
		m.loseLeader()
		stream := startWait(t, testContext(t), m.client, waitForA(1, false))
		<-e.awaiting
		stopInTime(t, m)
		expectEnd(t, stream, sema.ErrNotLeader)
	})
}

// The node stops after it has received a wait, but before the waiter is queued.
func TestStopEndsWaitBeforeItIsQueued(t *testing.T) {
	virtual(t, func(t *testing.T) {
		node := serve(t, "n1", nil)
		arrived := make(chan struct{})
		node.Intercept(func(ctx context.Context, _ any, _ func() error) error {
			close(arrived)
			<-ctx.Done()
			return &sema.OutcomeUnknownError{Cause: context.Cause(ctx)}
		})
		stream := startWait(t, testContext(t), node.client, waitForA(1, false))
		testutil.Receive(t, "the wait to reach the backend", arrived)
		stopInTime(t, node)
		expectEnd(t, stream, sema.ErrOutcomeUnknown)
	})
}

// Stop also ends the streams that would otherwise last as long as their clients keep them open.
func TestStopEndsEveryKindOfStream(t *testing.T) {
	virtual(t, func(t *testing.T) {
		node := serve(t, "n1", nil)
		ctx := testContext(t)
		health, err := healthv1.NewHealthClient(node.conn).Watch(ctx, &healthv1.HealthCheckRequest{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := health.Recv(); err != nil {
			t.Fatal(err)
		}
		reflection, err := reflectionv1.NewServerReflectionClient(node.conn).ServerReflectionInfo(ctx)
		if err != nil {
			t.Fatal(err)
		}
		list := &reflectionv1.ServerReflectionRequest{MessageRequest: &reflectionv1.ServerReflectionRequest_ListServices{}}
		if err := reflection.Send(list); err != nil {
			t.Fatal(err)
		}
		if _, err := reflection.Recv(); err != nil {
			t.Fatal(err)
		}
		holdA(t, node.client)
		wait := startWait(t, ctx, node.client, waitForA(1, false))
		expectPosition(t, wait, 1, "me")

		stopInTime(t, node)
		for range 2 { // the first response may be the status change that Stop causes
			_, err = health.Recv()
		}
		if status.Code(err) != codes.Unavailable {
			t.Errorf("the health stream: %v", err)
		}
		if _, err := reflection.Recv(); status.Code(err) != codes.Unavailable {
			t.Errorf("the reflection stream: %v", err)
		}
		expectEnd(t, wait, sema.ErrOutcomeUnknown)
	})
}

func TestDisconnectCancelsWait(t *testing.T) {
	for _, tc := range []struct {
		what  string
		leave func(m *testNode, cancel func())
	}{
		{"cancel", func(_ *testNode, cancel func()) { cancel() }},
		{"close", func(m *testNode, _ func()) { _ = m.conn.Close() }},
	} {
		for _, through := range []string{"directly", "through a follower"} {
			runVirtual(t, tc.what+", "+through, func(t *testing.T) {
				leader := serve(t, "n1", nil)
				follower := serve(t, "n2", newPeers(t))
				follower.follow("n1", leader.addr)
				holdA(t, leader.client)
				target := leader
				if through != "directly" {
					target = follower
				}
				atLeader := waitContexts(&leader.Node)
				ctx, cancel := context.WithCancel(testContext(t))
				defer cancel()
				expectPosition(t, startWait(t, ctx, target.client, waitForA(1, false)), 1, "me")
				tc.leave(target, cancel)
				backend := <-atLeader
				testutil.Receive(t, "the backend's context to end", backend.Done())
				if backend.Err() != context.Canceled {
					t.Errorf("got %v, want Canceled, because the client may resume", backend.Err())
				}
			})
		}
	}
}

// A client does not resume a wait after its deadline, so the backend must see a timeout rather than a
// cancellation.
func TestWaitDeadlineReachesBackendAsTimeout(t *testing.T) {
	virtual(t, func(t *testing.T) {
		leader := serve(t, "n1", nil)
		follower := serve(t, "n2", newPeers(t))
		follower.follow("n1", leader.addr)
		holdA(t, leader.client)
		for _, target := range []*testNode{leader, follower} {
			atLeader := waitContexts(&leader.Node)
			stream, err := target.client.Wait(withTimeout(t, 100*time.Millisecond), waitForA(1, false))
			for err == nil {
				_, err = stream.Recv()
			}
			if status.Code(err) != codes.DeadlineExceeded && !errors.Is(wire.ErrorFromStatus(err), sema.ErrOutcomeUnknown) {
				t.Errorf("through %s: the client got %v", target.id, err)
			}
			backend := <-atLeader
			testutil.Receive(t, "the backend's context to end", backend.Done())
			if backend.Err() != context.DeadlineExceeded {
				t.Errorf("through %s: the backend's context ended with %v, want DeadlineExceeded", target.id, backend.Err())
			}
		}
	})
}

// positionNode is a node whose waits end only with their context. Its report function reports queue
// positions.
type positionNode struct {
	fakenode.Node
	report func(ctx context.Context, onPosition func(sema.Place))
	ends   chan error // receives the context error of each wait
}

func (k *positionNode) Wait(ctx context.Context, _ wire.AcquireRequest, onPosition func(sema.Place)) (sema.Info, error) {
	k.report(ctx, onPosition)
	<-ctx.Done()
	k.ends <- ctx.Err()
	return sema.Info{}, &sema.OutcomeUnknownError{Cause: context.Cause(ctx)}
}

// If a queue position cannot be sent, the node treats the client as disconnected.
func TestUnsendableMessageEndsTheWait(t *testing.T) {
	virtual(t, func(t *testing.T) {
		k := &positionNode{ends: make(chan error, 1), report: func(_ context.Context, onPosition func(sema.Place)) {
			onPosition(sema.Place{Position: 1, Holder: sema.Info{Owner: "no UTF-8: \xff"}}) // protobuf cannot encode this
		}}
		node := serveBackend(t, "n1", k, nil, nil)
		stream := startWait(t, testContext(t), node.client, waitForA(1, true))
		if m, err := stream.Recv(); err == nil {
			t.Errorf("received %v", m)
		}
		if err := <-k.ends; err != context.Canceled {
			t.Errorf("the wait ended with %v", err)
		}
	})
}

// A client requests queue positions and never reads them. While they fit in the connection's buffers,
// which hold about a thousand, Stop is not delayed. Beyond that, it takes its whole grace period. Other
// calls are never affected.
func TestSlowReaderDoesNotBlockOthers(t *testing.T) {
	testutil.Slow(t)
	const fit = 100
	for _, tc := range []struct {
		what      string
		positions int
		grace     time.Duration
	}{{"a few positions", fit, testutil.Timeout}, {"endless positions", math.MaxInt, 500 * time.Millisecond}} {
		runVirtual(t, tc.what, func(t *testing.T) {
			reported := make(chan struct{})
			k := &positionNode{ends: make(chan error, 1), report: func(ctx context.Context, report func(sema.Place)) {
				for i := 0; i < tc.positions && ctx.Err() == nil; i++ {
					report(sema.Place{Position: 1, Holder: sema.Info{Owner: "the holder of the lock 'a'"}})
					if i == fit-1 {
						close(reported)
					}
				}
			}}
			node := serveBackend(t, "n1", k, nil, nil)
			startWait(t, testContext(t), node.client, waitForA(1, true)) // the responses are never read
			testutil.Receive(t, "positions to be sent", reported)
			for i := range 200 {
				m := acquireA()
				m.Name = fmt.Sprint("other ", i)
				m.Attempt = nil
				if _, err := node.client.Acquire(testContext(t), m); err != nil {
					t.Fatalf("another call, on the same connection: %v", err)
				}
			}
			grace := withTimeout(t, tc.grace)
			node.server.Stop(grace)
			if tc.positions == fit && grace.Err() != nil {
				t.Error("Stop took its whole grace period")
			}
			<-k.ends // Stop has waited for this
		})
	}
}

// Many waits share a connection and a queue. They are granted in FIFO order.
func TestManyWaitsOnOneConnectionAreFIFO(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		waits := testutil.Scale(150, 500) // more than gRPC's usual limit of 100 streams
		ofOneClient := waits * 3 / 5
		node := serve(t, "n1", nil)
		ctx := testContext(t)
		release := holdA(t, node.client)
		streams := make([]waitStream, waits)
		for i := range streams {
			m := waitForA(1, false)
			m.Owner = fmt.Sprint("owner ", i)
			m.Attempt.Seq = uint64(i%ofOneClient + 1)
			m.Attempt.LowestOpen = 1
			m.Attempt.Client = id16(byte(i / ofOneClient))
			m.Attempt.Client[1] = 1
			streams[i] = startWait(t, ctx, node.client, m)
			expectPosition(t, streams[i], uint32(i+1), "me")
		}
		release()
		last := uint64(0)
		for i, stream := range streams {
			hold := expectGrant(t, stream, fmt.Sprint("owner ", i))
			if hold.GetToken() <= last {
				t.Fatalf("wait %d has token %d after %d", i, hold.GetToken(), last)
			}
			last = hold.GetToken()
			releaseA(t, node.client, hold)
		}
		if line := node.Line("a"); len(line) != 0 {
			t.Errorf("%d waiters are left in the queue", len(line))
		}
	})
}
