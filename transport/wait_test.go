package transport_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// waitForA returns a client's request to wait for the lock "a". If positions is true, it requests every
// change of its queue position.
func waitForA(client byte, positions bool) *semav1.WaitRequest {
	return &semav1.WaitRequest{Name: "a", Owner: fmt.Sprint("owner ", client), Timeout: durationpb.New(30 * time.Second),
		Attempt: &semav1.Attempt{Client: id16(client), Seq: 1, LowestOpen: 1}, Positions: positions}
}

// holdA acquires the lock "a" and returns a function that releases it.
func holdA(t testing.TB, c semav1.SemaClient) (release func()) {
	t.Helper()
	held, err := c.Acquire(testContext(t), acquireA())
	if err != nil || held.GetInfo().GetStatus() != semav1.Status_ACQUIRED {
		t.Fatalf("acquire: %v, %v", held, err)
	}
	return func() { releaseA(t, c, held.GetInfo()) }
}

func releaseA(t testing.TB, c semav1.SemaClient, hold *semav1.Info) {
	t.Helper()
	resp, err := c.Release(testContext(t), &semav1.ReleaseRequest{Name: "a", Token: hold.GetToken()})
	if err != nil || !resp.GetReleased() {
		t.Fatalf("release: %v, %v", resp, err)
	}
}

// waitStream is the client side of a Wait call.
type waitStream = grpc.ServerStreamingClient[semav1.WaitResponse]

func startWait(t testing.TB, ctx context.Context, c semav1.SemaClient, m *semav1.WaitRequest) waitStream {
	t.Helper()
	stream, err := c.Wait(ctx, m)
	if err != nil {
		t.Fatal(err)
	}
	return stream
}

// expectPosition expects the next message to report this queue position and holder.
func expectPosition(t testing.TB, stream waitStream, position uint32, holder string) {
	t.Helper()
	m, err := stream.Recv()
	if err != nil || m.GetInfo() != nil || m.GetPosition() != position || m.GetHolder().GetOwner() != holder {
		t.Fatalf("got %v, %v, want position %d behind %s", m, err, position, holder)
	}
}

// expectGrant expects the next message to be a grant, followed by the end of the stream.
func expectGrant(t testing.TB, stream waitStream, owner string) *semav1.Info {
	t.Helper()
	m, err := stream.Recv()
	if err != nil || m.GetInfo().GetStatus() != semav1.Status_ACQUIRED || m.GetInfo().GetOwner() != owner || m.GetPosition() != 0 {
		t.Fatalf("got %v, %v, want a grant to %s", m, err, owner)
	}
	if more, err := stream.Recv(); err != io.EOF {
		t.Fatalf("got %v, %v after the grant, want EOF", more, err)
	}
	return m.GetInfo()
}

// expectEnd expects the stream to end with this error.
func expectEnd(t testing.TB, stream waitStream, want error) {
	t.Helper()
	m, err := stream.Recv()
	if !errors.Is(wire.ErrorFromStatus(err), want) {
		t.Fatalf("ended with %v, %v, want %v", m, err, want)
	}
}

// waitContexts returns a channel that receives the context of each wait that reaches the node.
func waitContexts(node *fakenode.Node) <-chan context.Context {
	seen := make(chan context.Context, 16)
	node.Intercept(func(ctx context.Context, req any, apply func() error) error {
		if _, ok := req.(fakenode.Wait); ok {
			seen <- ctx
		}
		return apply()
	})
	return seen
}

func TestWaitReportsPositionThenGrant(t *testing.T) {
	virtual(t, func(t *testing.T) {
		node := serve(t, "n1", nil)
		release := holdA(t, node.client)
		stream := startWait(t, testContext(t), node.client, waitForA(1, false))
		expectPosition(t, stream, 1, "me")
		release()
		hold := expectGrant(t, stream, "owner 1")
		if holder := node.Holder("a"); holder.Token != hold.GetToken() || holder.Owner != "owner 1" {
			t.Errorf("granted %v, but the holder is %+v", hold, holder)
		}
	})
}

func TestWaitForFreeLockIsGranted(t *testing.T) {
	virtual(t, func(t *testing.T) {
		node := serve(t, "n1", nil)
		expectGrant(t, startWait(t, testContext(t), node.client, waitForA(1, true)), "owner 1")
	})
}

// The third waiter requests position updates and receives each change. The second does not, and
// receives only its initial position and the grant.
func TestPositionUpdatesAreSentOnRequest(t *testing.T) {
	virtual(t, func(t *testing.T) {
		node := serve(t, "n1", nil)
		ctx := testContext(t)
		release := holdA(t, node.client)
		first := startWait(t, ctx, node.client, waitForA(1, false))
		expectPosition(t, first, 1, "me")
		silent := startWait(t, ctx, node.client, waitForA(2, false))
		expectPosition(t, silent, 2, "me")
		curious := startWait(t, ctx, node.client, waitForA(3, true))
		expectPosition(t, curious, 3, "me")

		release()
		expectPosition(t, curious, 2, "owner 1")
		releaseA(t, node.client, expectGrant(t, first, "owner 1"))
		expectPosition(t, curious, 1, "owner 2")
		releaseA(t, node.client, expectGrant(t, silent, "owner 2"))
		expectGrant(t, curious, "owner 3")
	})
}

func TestWaitReachesBackendUnchanged(t *testing.T) {
	virtual(t, func(t *testing.T) {
		node := serve(t, "n1", nil)
		m := waitForA(9, true)
		m.Attempt.Seq = 7
		m.Attempt.LowestOpen = 5
		m.Attempt.Retry = true
		expectGrant(t, startWait(t, testContext(t), node.client, m), "owner 9")
		want := fakenode.Wait{AcquireRequest: wire.AcquireRequest{Name: "a", Owner: "owner 9", Timeout: 30 * time.Second, Retry: true, Positions: true,
			Attempt: sema.Attempt{Client: sema.ClientID(id16(9)), Seq: 7, LowestOpen: 5}}}
		if got := node.Requests(); len(got) != 1 || got[0] != want {
			t.Errorf("the backend received %+v, want %+v", got, want)
		}
	})
}

func TestInvalidWaitsDoNotReachTheBackend(t *testing.T) {
	virtual(t, func(t *testing.T) {
		node := serve(t, "n1", nil)
		for _, tc := range []struct {
			what    string
			corrupt func(m *semav1.WaitRequest)
			want    []string
		}{
			{"nothing at all", func(m *semav1.WaitRequest) { proto.Reset(m) }, []string{"name", "owner", "timeout", "attempt"}},
			{"no attempt", func(m *semav1.WaitRequest) { m.Attempt = nil }, []string{"attempt"}},
			{"no seq", func(m *semav1.WaitRequest) { m.Attempt.Seq = 0 }, []string{"attempt"}},
			{"no client", func(m *semav1.WaitRequest) { m.Attempt.Client = nil }, []string{"attempt.client", "attempt"}},
			{"a client of 15 bytes", func(m *semav1.WaitRequest) { m.Attempt.Client = m.Attempt.Client[:15] }, []string{"attempt.client"}},
			{"lowest open above seq", func(m *semav1.WaitRequest) { m.Attempt.LowestOpen = 2 }, []string{"attempt.lowest_open"}},
			{"a bad name", func(m *semav1.WaitRequest) { m.Name = "a\nb" }, []string{"name"}},
			{"no owner", func(m *semav1.WaitRequest) { m.Owner = "" }, []string{"owner"}},
			{"too short a timeout", func(m *semav1.WaitRequest) { m.Timeout = durationpb.New(time.Millisecond) }, []string{"timeout"}},
			{"no timeout", func(m *semav1.WaitRequest) { m.Timeout = nil }, []string{"timeout"}},
		} {
			m := waitForA(1, false)
			tc.corrupt(m)
			resp, err := startWait(t, testContext(t), node.client, m).Recv()
			var fields []string
			for _, detail := range status.Convert(err).Details() {
				for _, v := range detail.(*semav1.ErrorDetail).GetViolations() {
					fields = append(fields, v.GetField())
				}
			}
			if status.Code(err) != codes.InvalidArgument || !slices.Equal(fields, tc.want) {
				t.Errorf("%s: got %v, %v with %q, want %q", tc.what, resp, err, fields, tc.want)
			}
		}
		if n := len(node.Requests()); n != 0 {
			t.Errorf("the backend received %d requests", n)
		}
	})
}

func TestFollowerForwardsWaitAndRelaysPositions(t *testing.T) {
	virtual(t, func(t *testing.T) {
		leader := serve(t, "n1", nil)
		follower := serve(t, "n2", newPeers(t))
		follower.follow("n1", leader.addr)
		ctx := testContext(t)
		release := holdA(t, follower.client)
		first := startWait(t, ctx, follower.client, waitForA(1, false))
		expectPosition(t, first, 1, "me")
		second := startWait(t, ctx, follower.client, waitForA(2, true))
		expectPosition(t, second, 2, "me")
		release()
		expectPosition(t, second, 1, "owner 1")
		releaseA(t, follower.client, expectGrant(t, first, "owner 1"))
		expectGrant(t, second, "owner 2")
		if received, forwarded := fmt.Sprint(follower.Requests()), fmt.Sprint(leader.Requests()); received != forwarded {
			t.Errorf("the leader received\n%s\nwant\n%s", forwarded, received)
		}
	})
}

func TestWaitIsForwardedAfterElection(t *testing.T) {
	virtual(t, func(t *testing.T) {
		e := newFakeLeaders()
		leader := serve(t, "n1", nil)
		follower := serveAwaiting(t, "n2", newPeers(t), e)
		release := holdA(t, leader.client)
		follower.loseLeader()
		stream := startWait(t, testContext(t), follower.client, waitForA(1, false))
		<-e.awaiting
		e.elected <- sema.Leader{ID: "n1", RaftAddr: leader.addr}
		expectPosition(t, stream, 1, "me")
		release()
		expectGrant(t, stream, "owner 1")
	})
}

// The leader is cut off during a forwarded wait. The follower must end the call when there is a new
// leader, so that the client can continue there.
func TestForwardedWaitEndsOnLeaderChange(t *testing.T) {
	virtual(t, func(t *testing.T) {
		e := newFakeLeaders()
		leader := serve(t, "n1", nil)
		follower := serveAwaiting(t, "n2", newPeers(t), e)
		holdA(t, leader.client)
		atLeader := waitContexts(&leader.Node)
		follower.follow("n1", leader.addr)
		stream := startWait(t, testContext(t), follower.client, waitForA(1, false))
		expectPosition(t, stream, 1, "me")
		if old := <-e.awaiting; old.ID != "n1" {
			t.Errorf("waited for a successor of %q, want n1", old.ID)
		}
		e.elected <- sema.Leader{ID: "n3", RaftAddr: "127.0.0.1:1"}
		expectEnd(t, stream, sema.ErrOutcomeUnknown)
		testutil.Receive(t, "the call at the old leader to end", (<-atLeader).Done())
	})
}

func TestForwardedWaitIsUnknownIfLeaderDies(t *testing.T) {
	virtual(t, func(t *testing.T) {
		leader := serve(t, "n1", nil)
		follower := serve(t, "n2", newPeers(t))
		holdA(t, leader.client)
		follower.follow("n1", leader.addr)
		stream := startWait(t, testContext(t), follower.client, waitForA(1, false))
		expectPosition(t, stream, 1, "me")
		leader.kill()
		expectEnd(t, stream, sema.ErrOutcomeUnknown)
	})
}
