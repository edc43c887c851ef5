package transport_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

// methodCall makes a valid call of one method and returns all response messages.
type methodCall struct {
	method string
	call   func(ctx context.Context, c semav1.SemaClient) ([]proto.Message, error)
}

// unaryCall returns the methodCall for a unary method.
func unaryCall[Req any, Resp proto.Message](method string, rpc func(semav1.SemaClient, context.Context, *Req, ...grpc.CallOption) (Resp, error), m *Req) methodCall {
	return methodCall{method, func(ctx context.Context, c semav1.SemaClient) ([]proto.Message, error) {
		resp, err := rpc(c, ctx, m)
		if err != nil {
			return nil, err
		}
		return []proto.Message{resp}, nil
	}}
}

// drain reads all responses of a wait.
func drain(ctx context.Context, c semav1.SemaClient, m *semav1.WaitRequest) (all []proto.Message, err error) {
	stream, err := c.Wait(ctx, m)
	for err == nil {
		var resp *semav1.WaitResponse
		if resp, err = stream.Recv(); err == nil {
			all = append(all, resp)
		}
	}
	if err == io.EOF {
		err = nil
	}
	return all, err
}

// methodCalls returns a valid call of each method.
func methodCalls() []methodCall {
	attempt := &semav1.Attempt{Client: id16(9), Seq: 5, LowestOpen: 4, Retry: true}
	return []methodCall{
		unaryCall("Acquire", semav1.SemaClient.Acquire, acquireA()),
		{"Wait", func(ctx context.Context, c semav1.SemaClient) ([]proto.Message, error) {
			return drain(ctx, c, waitForA(1, true))
		}},
		unaryCall("Touch", semav1.SemaClient.Touch, &semav1.TouchRequest{Name: "a", Token: 3, Attempt: attempt}),
		unaryCall("TouchAll", semav1.SemaClient.TouchAll, &semav1.TouchAllRequest{Attempt: attempt, Holds: []*semav1.Hold{{Name: "a", Token: 3}, {Name: "b", Token: 4}}}),
		unaryCall("Release", semav1.SemaClient.Release, &semav1.ReleaseRequest{Name: "a", Attempt: attempt}),
		unaryCall("ForceRelease", semav1.SemaClient.ForceRelease, &semav1.ForceReleaseRequest{Name: "a", Token: 3}),
		unaryCall("Get", semav1.SemaClient.Get, &semav1.GetRequest{Name: "a", Stale: true, Line: 10}),
		unaryCall("List", semav1.SemaClient.List, &semav1.ListRequest{Prefix: "a", PageSize: 2, PageToken: "ab", Stale: true, Line: 10}),
		unaryCall("Join", semav1.SemaClient.Join, &semav1.JoinRequest{Id: "n4", Incarnation: id16(7), RaftAddr: "10.0.0.4:7373"}),
		unaryCall("FindMember", semav1.SemaClient.FindMember, &semav1.FindMemberRequest{Id: "n4"}),
		unaryCall("Remove", semav1.SemaClient.Remove, &semav1.RemoveRequest{Id: "n4", Force: true, Member: "n4@1"}),
		unaryCall("TransferLeadership", semav1.SemaClient.TransferLeadership, &semav1.TransferLeadershipRequest{Id: "n2"}),
		unaryCall("Status", semav1.SemaClient.Status, &semav1.StatusRequest{NodeOnly: true}),
	}
}

func TestLocalMatchesServer(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		backend := new(cannedBackend)
		wire := serveBackend(t, "n1", backend, nil, nil).client
		local := transport.NewLocal(transport.ServerConfig{NodeID: "n1", Backend: backend})
		defer local.Stop()
		ctx := testContext(t)
		all := methodCalls()
		// Exchange only carries other calls, and is not supported in process.
		if want := len(semav1.Sema_ServiceDesc.Methods) + len(semav1.Sema_ServiceDesc.Streams) - 1; len(all) != want {
			t.Errorf("the test covers %d methods, want %d", len(all), want)
		}
		outcomes := []error{nil, errors.New("disk on fire"), fmt.Errorf("release: %w", errors.Join(sema.ValidateName(""), sema.ValidateTimeout(0)))}
		for _, row := range wireErrors {
			outcomes = append(outcomes, row.sentinel)
		}
		for _, outcome := range outcomes {
			backend.fail(outcome)
			for _, x := range all {
				overWire, wireErr := x.call(ctx, wire)
				wireReceived := backend.requests()
				inProcess, localErr := x.call(ctx, local)
				if received := backend.requests(); len(received) != 1 || !reflect.DeepEqual(received, wireReceived) {
					t.Errorf("%s: the backend received %+v in process and %+v over gRPC", x.method, received, wireReceived)
				}
				noResponse := outcome == nil && len(inProcess) == 0
				if noResponse || !equalMessages(inProcess, overWire) {
					t.Errorf("%s (%v) returned %v in process and %v over gRPC", x.method, outcome, inProcess, overWire)
				}
				if !proto.Equal(status.Convert(localErr).Proto(), status.Convert(wireErr).Proto()) || (localErr == nil) != (outcome == nil) {
					t.Errorf("%s (%v) failed with %v in process and %v over gRPC", x.method, outcome, localErr, wireErr)
				}
			}
		}
	})
}

func equalMessages(a, b []proto.Message) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if !proto.Equal(a[i], b[i]) {
			return false
		}
	}
	return true
}

func TestLocalRejectsInvalidRequests(t *testing.T) {
	backend := new(cannedBackend)
	local := transport.NewLocal(transport.ServerConfig{NodeID: "n1", Backend: backend})
	ctx := testContext(t)
	for _, x := range []methodCall{
		unaryCall("Acquire", semav1.SemaClient.Acquire, new(semav1.AcquireRequest)),
		unaryCall("Touch", semav1.SemaClient.Touch, new(semav1.TouchRequest)),
		unaryCall("TouchAll", semav1.SemaClient.TouchAll, &semav1.TouchAllRequest{Holds: []*semav1.Hold{nil}}),
		unaryCall("Release", semav1.SemaClient.Release, new(semav1.ReleaseRequest)),
		unaryCall("ForceRelease", semav1.SemaClient.ForceRelease, new(semav1.ForceReleaseRequest)),
		unaryCall("Get", semav1.SemaClient.Get, new(semav1.GetRequest)),
		unaryCall("List", semav1.SemaClient.List, &semav1.ListRequest{PageSize: 1001}),
		{"Wait", func(ctx context.Context, c semav1.SemaClient) ([]proto.Message, error) {
			return drain(ctx, c, &semav1.WaitRequest{Name: "a", Owner: "me", Timeout: durationpb.New(time.Second)})
		}},
	} {
		if got, err := x.call(ctx, local); !errors.Is(wire.ErrorFromStatus(err), sema.ErrInvalid) {
			t.Errorf("%s: %v, %v, want ErrInvalid", x.method, got, err)
		}
	}
	if received := backend.requests(); len(received) != 0 {
		t.Errorf("the backend received %v", received)
	}
}

func TestLocalForwardsToLeader(t *testing.T) {
	virtual(t, func(t *testing.T) {
		backend := new(cannedBackend)
		leader := serveBackend(t, "n1", backend, nil, nil)
		follower := new(fakenode.Node)
		follower.Intercept(func(context.Context, any, func() error) error {
			return &sema.NotLeaderError{Leader: sema.Leader{ID: "n1", RaftAddr: leader.addr}}
		})
		local := transport.NewLocal(transport.ServerConfig{NodeID: "n2", Backend: follower, Peers: newPeers(t)})
		defer local.Stop()
		ctx := testContext(t)
		for _, x := range methodCalls() {
			direct, _ := x.call(ctx, leader.client)
			received := backend.requests()
			forwarded, err := x.call(ctx, local)
			if x.method == "Wait" { // a follower relays only the latest queue position, and none after the grant
				direct = direct[len(direct)-1:]
				forwarded = forwarded[max(0, len(forwarded)-1):]
			}
			if err != nil || !equalMessages(forwarded, direct) || !reflect.DeepEqual(backend.requests(), received) {
				t.Errorf("%s: forwarded call returned %v, %v, want %v", x.method, forwarded, err, direct)
			}
		}
	})
}

// headerStream is the stream of a gRPC call that the embedding program is serving. It records the
// header.
type headerStream struct {
	grpc.ServerTransportStream
	set metadata.MD
}

func (h *headerStream) SetHeader(md metadata.MD) error {
	h.set = metadata.Join(h.set, md)
	return nil
}

// A program that embeds a node may serve gRPC itself, and call the node with the context of such a
// call. The metadata of the two calls must not mix.
func TestLocalIgnoresCallerMetadata(t *testing.T) {
	virtual(t, func(t *testing.T) {
		leader := serve(t, "n1", nil)
		follower := new(fakenode.Node)
		atLeader := metadata.MD{}
		leader.Intercept(func(ctx context.Context, _ any, _ func() error) error {
			md, _ := metadata.FromIncomingContext(ctx)
			atLeader = metadata.Join(atLeader, md)
			return nil
		})
		follower.Intercept(func(context.Context, any, func() error) error {
			return &sema.NotLeaderError{Leader: sema.Leader{ID: "n1", RaftAddr: leader.addr, GRPCAddr: leader.addr}}
		})
		local := transport.NewLocal(transport.ServerConfig{NodeID: "n2", Backend: follower, Peers: newPeers(t)})
		defer local.Stop()
		callers := new(headerStream)
		ctx := grpc.NewContextWithServerTransportStream(testContext(t), callers)
		ctx = metadata.NewIncomingContext(ctx, metadata.Pairs(wire.ForwardedKey, "n9"))
		ctx = metadata.AppendToOutgoingContext(ctx, "authorization", "for another service")
		for _, x := range methodCalls() {
			if _, err := x.call(ctx, local); err != nil {
				t.Errorf("%s: %v", x.method, err)
			}
		}
		if len(callers.set) != 0 {
			t.Errorf("Local set the header %v on its caller's stream", callers.set)
		}
		if by := atLeader.Get(wire.ForwardedKey); len(by) != len(methodCalls()) || by[0] != "n2" || atLeader.Get("authorization") != nil {
			t.Errorf("the leader received metadata %v: %d of %d calls marked as forwarded by %q", atLeader, len(by), len(methodCalls()), by)
		}
	})
}

// localWithHeldLock returns a Local on which another client holds the lock "a".
func localWithHeldLock(t *testing.T) (*transport.Local, *fakenode.Node) {
	node := new(fakenode.Node)
	local := transport.NewLocal(transport.ServerConfig{NodeID: "n1", Backend: node})
	if _, err := local.Acquire(t.Context(), acquireA()); err != nil {
		t.Fatal(err)
	}
	return local, node
}

func TestLocalWaitReportsPositionsThenGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		local, node := localWithHeldLock(t)
		first := startWait(t, t.Context(), local, waitForA(1, false))
		expectPosition(t, first, 1, "me")
		second := startWait(t, t.Context(), local, waitForA(2, true))
		expectPosition(t, second, 2, "me")
		node.End("a")
		expectPosition(t, second, 1, "owner 1")
		expectGrant(t, first, "owner 1")
		node.End("a")
		expectGrant(t, second, "owner 2")
		if m, err := second.Recv(); err != io.EOF {
			t.Errorf("got %v, %v after the grant, want EOF", m, err)
		}
	})
}

// waitStages are the stages at which a wait can be canceled. Each function brings a new wait to its
// stage.
var waitStages = []struct {
	what string
	take func(t *testing.T, node *fakenode.Node, stream func() waitStream)
}{
	{"not yet queued", func(_ *testing.T, node *fakenode.Node, stream func() waitStream) {
		node.Intercept(func(ctx context.Context, _ any, _ func() error) error {
			<-ctx.Done()
			return &sema.OutcomeUnknownError{Cause: context.Cause(ctx)}
		})
		stream()
	}},
	{"queued", func(t *testing.T, _ *fakenode.Node, stream func() waitStream) { expectPosition(t, stream(), 1, "me") }},
	{"with an unread position", func(_ *testing.T, _ *fakenode.Node, stream func() waitStream) { stream() }},
	{"with an unread grant", func(t *testing.T, node *fakenode.Node, stream func() waitStream) {
		expectPosition(t, stream(), 1, "me")
		node.End("a")
	}},
}

// synctest fails the test if the call leaks a goroutine.
func TestLocalWaitEndsWithItsContextAtEveryStage(t *testing.T) {
	for _, stage := range waitStages {
		t.Run(stage.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				local, node := localWithHeldLock(t)
				ctx, cancel := context.WithCancel(t.Context())
				var stream waitStream
				stage.take(t, node, func() waitStream {
					stream = startWait(t, ctx, local, waitForA(1, true))
					return stream
				})
				synctest.Wait()
				cancel()
				synctest.Wait()
				for range 2 { // further reads return the same error
					if m, err := stream.Recv(); err == nil || err == io.EOF {
						t.Errorf("got %v, %v, want an error", m, err)
					}
				}
			})
		})
	}
}

func TestLocalWaitEndsWithItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		local, node := localWithHeldLock(t)
		atNode := waitContexts(node)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		stream := startWait(t, ctx, local, waitForA(1, true))
		expectPosition(t, stream, 1, "me")
		if m, err := stream.Recv(); err == nil || err == io.EOF {
			t.Errorf("got %v, %v, want an error", m, err)
		}
		if backend := <-atNode; backend.Err() != context.DeadlineExceeded {
			t.Errorf("the backend's context ended with %v", backend.Err())
		}
	})
}

func TestLocalWaitFailsWithCanceledContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		local, _ := localWithHeldLock(t)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		for {
			m, err := startWait(t, ctx, local, waitForA(1, true)).Recv()
			gotResult := err == nil && m.GetInfo() != nil
			if err == io.EOF || gotResult {
				t.Fatalf("got %v, %v, want an error", m, err)
			}
			if err != nil {
				return // a queue position may come first, if the node has accepted the wait
			}
		}
	})
}

// A queued wait may have been granted, so Stop ends it with an unknown outcome. A call that waits for a
// leader has had no effect.
func TestLocalStopEndsWaitingCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := new(fakenode.Node)
		e := newFakeLeaders()
		local := transport.NewLocal(transport.ServerConfig{NodeID: "n1", Backend: node, Leaders: e})
		if _, err := local.Acquire(t.Context(), acquireA()); err != nil {
			t.Fatal(err)
		}
		queued := startWait(t, t.Context(), local, waitForA(1, false))
		expectPosition(t, queued, 1, "me")
		node.Intercept(func(context.Context, any, func() error) error { return &sema.NotLeaderError{} })
		leaderless := startWait(t, t.Context(), local, waitForA(2, false))
		<-e.awaiting

		began := time.Now()
		local.Stop()
		expectEnd(t, queued, sema.ErrOutcomeUnknown)
		expectEnd(t, leaderless, sema.ErrNotLeader)
		expectEnd(t, startWait(t, t.Context(), local, waitForA(3, false)), sema.ErrNotLeader) // calls after Stop fail immediately
		node.Intercept(nil)
		late := startWait(t, t.Context(), local, waitForA(4, false))
		synctest.Wait()
		if m, err := late.Recv(); err == nil && m.GetInfo() == nil { // a queue position may precede the error
			expectEnd(t, late, sema.ErrOutcomeUnknown)
		} else if !errors.Is(wire.ErrorFromStatus(err), sema.ErrOutcomeUnknown) {
			t.Errorf("a wait after the stop: %v, %v", m, err)
		}
		local.Stop() // a second call does nothing
		if took := time.Since(began); took != 0 {
			t.Errorf("the calls took %v to end, want 0", took)
		}
	})
}
