package client_test

import (
	"context"
	"errors"
	"io"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

// oldNode simulates a version without lock options. It removes them from each acquire, and forwards the
// request to a current node.
type oldNode struct {
	semav1.UnimplementedSemaServer
	node semav1.SemaClient
}

// rawClient returns a plain gRPC client, like those generated for other languages.
func rawClient(t *testing.T, addr string) semav1.SemaClient {
	t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+addr, grpc.WithContextDialer(dialNode), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return semav1.NewSemaClient(conn)
}

func serveOld(t *testing.T, target *testNode) (addr string) {
	t.Helper()
	server := grpc.NewServer()
	semav1.RegisterSemaServer(server, &oldNode{node: rawClient(t, target.addr)})
	return serveGRPC(t, server)
}

func (o *oldNode) Acquire(ctx context.Context, m *semav1.AcquireRequest) (*semav1.AcquireResponse, error) {
	m.Terms = nil
	return o.node.Acquire(ctx, m)
}

func (o *oldNode) Release(ctx context.Context, m *semav1.ReleaseRequest) (*semav1.ReleaseResponse, error) {
	return o.node.Release(ctx, m)
}

func (o *oldNode) Wait(m *semav1.WaitRequest, stream grpc.ServerStreamingServer[semav1.WaitResponse]) error {
	m.Terms = nil
	from, err := o.node.Wait(stream.Context(), m)
	for err == nil {
		var resp *semav1.WaitResponse
		if resp, err = from.Recv(); err == nil {
			err = stream.Send(resp)
		}
	}
	return ignoreEOF(err)
}

func (o *oldNode) Exchange(stream grpc.BidiStreamingServer[semav1.ExchangeRequest, semav1.ExchangeResponse]) error {
	node, err := o.node.Exchange(stream.Context())
	if err != nil {
		return err
	}
	go func() { // exits when the stream ends
		defer node.CloseSend()
		for {
			m, err := stream.Recv()
			if err != nil {
				return
			}
			for _, call := range m.GetCalls() {
				if acquire := call.GetAcquire(); acquire != nil {
					acquire.Terms = nil
				}
				if wait := call.GetWait(); wait != nil {
					wait.Terms = nil
				}
			}
			if node.Send(m) != nil {
				return
			}
		}
	}()
	for {
		m, err := node.Recv()
		if err == nil {
			err = stream.Send(m)
		}
		if err != nil {
			return ignoreEOF(err)
		}
	}
}

func ignoreEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// A node that skips the lock options must not grant an exclusive lock instead, whether it is the endpoint or the leader.
func TestOldNodesRejectLockOptions(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		for _, old := range []string{"endpoint", "leader"} {
			leader := serve(t, nil)
			endpoint := serveOld(t, leader)
			if old == "leader" {
				follower := serve(t, newPeers(t))
				follower.follow(endpoint, "")
				endpoint = follower.addr
			}
			c := dial(t, endpoint)
			shared := client.LockOptions{Shared: true}
			for way, lock := range map[string]func() (*client.Lock, error){
				"Lock":    func() (*client.Lock, error) { return c.Lock(withTimeout(t, testutil.Timeout), "doc", shared) },
				"TryLock": func() (*client.Lock, error) { return c.TryLock(withTimeout(t, testutil.Timeout), "doc", shared) },
			} {
				_, err := lock()
				if !errors.Is(err, sema.ErrInvalid) || errors.Is(err, sema.ErrOutcomeUnknown) {
					t.Errorf("%s with lock options and an old %s: got %v, want ErrInvalid", way, old, err)
				}
			}
			if held := leader.Holder("doc"); held.Token != 0 {
				t.Errorf("an old %s granted %+v", old, held)
			}
			l, err := c.TryLock(withTimeout(t, testutil.Timeout), "doc", client.LockOptions{})
			if err != nil {
				t.Fatalf("TryLock without lock options and an old %s: %v", old, err)
			}
			unlock(t, l)
		}
	})
}

// sharedNode reports an older lock of another client in addition to each real one.
type sharedNode struct{ *fakenode.Node }

func withOlderHolder(own sema.Info) []sema.Info {
	other := own
	other.Token = 1
	other.Owner = "other"
	return []sema.Info{other, own}
}

func (n sharedNode) Get(ctx context.Context, req sema.GetRequest) (sema.GetResult, error) {
	got, err := n.Node.Get(ctx, req)
	if err != nil {
		return got, err
	}
	got.Holders = withOlderHolder(got.Info)
	if req.Token != got.Info.Token {
		got.Info = got.Holders[0]
	}
	return got, nil
}

func (n sharedNode) List(ctx context.Context, req sema.ListRequest) (sema.ListResult, error) {
	page, err := n.Node.List(ctx, req)
	page.Holders = map[string][]sema.Info{}
	for i, info := range page.Infos {
		page.Holders[info.Name] = withOlderHolder(info)
		page.Infos[i] = page.Holders[info.Name][0]
	}
	return page, err
}

// If there are several holders, Line and List return the client's own lock and mark it among the
// holders.
func TestReadsSelectOwnLockAmongHolders(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		local := transport.NewLocal(transport.ServerConfig{NodeID: "fake", Backend: sharedNode{new(fakenode.Node)}})
		defer local.Stop()
		c := client.NewLocal(local, nil)
		defer c.Close()
		mustAcquire(t, c, "another")
		own := mustAcquire(t, c, "exports")
		check := func(what string, info sema.Info, holders []sema.Info) {
			t.Helper()
			if info.Token != own.Token || info.Status != sema.Acquired {
				t.Errorf("%s: %v under token %d, want the client's own token %d", what, info.Status, info.Token, own.Token)
			}
			if len(holders) != 2 || holders[0].Status != sema.OwnedBySomeoneElse || holders[1].Status != sema.Acquired {
				t.Errorf("%s: the holders are %+v", what, holders)
			}
		}
		got, err := c.Line(t.Context(), sema.GetRequest{Name: "exports", Holders: 10})
		if err != nil {
			t.Fatal(err)
		}
		check("Line", got.Info, got.Holders)
		page, err := c.List(t.Context(), sema.ListRequest{Prefix: "exports", Holders: 10})
		if err != nil || len(page.Infos) != 1 {
			t.Fatalf("%+v, %v", page, err)
		}
		check("List", page.Infos[0], page.Holders["exports"])
	})
}

// A lock that is granted while its client is closing is undone immediately, despite its minimum hold
// time.
func TestLockGrantedDuringCloseIsUndone(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		c.StopRenewing()
		_, err := c.Lock(t.Context(), "report", client.LockOptions{AtLeast: time.Hour})
		if !errors.Is(err, sema.ErrClosed) || errors.Is(err, sema.ErrOutcomeUnknown) || node.Holder("report").Token != 0 {
			t.Errorf("Lock = %v with holder %+v, want ErrClosed and a free semaphore", err, node.Holder("report"))
		}
		requests := node.Requests()
		if last, ok := requests[len(requests)-1].(wire.ReleaseRequest); !ok || last.Token != 0 || last.Attempt.Seq == 0 {
			t.Errorf("last request = %+v, want a release by attempt", requests[len(requests)-1])
		}
	})
}

// For the race detector: a renewal modifies the state that Fence and Slots read.
func TestFenceDuringRenewal(t *testing.T) {
	withLocalClient(t, func(t *testing.T, _ *fakenode.Node, c *client.Client) {
		l := lock(t, c, "exports", client.LockOptions{Permits: 4})
		var touches sync.WaitGroup
		touches.Go(func() { c.Heartbeat() })
		if l.Fence() == "" || len(l.Slots()) != 1 {
			t.Errorf("the fence is %q, and the slots are %v", l.Fence(), l.Slots())
		}
		touches.Wait()
		unlock(t, l)
	})
}

// Releasing a lock during its minimum hold time succeeds, also repeatedly, and other clients stay
// blocked until that time has passed.
func TestUnlockDuringMinimumHoldTime(t *testing.T) {
	withLocalClient(t, func(t *testing.T, node *fakenode.Node, c *client.Client) {
		l := lock(t, c, "report", client.LockOptions{AtLeast: time.Hour})
		unlock(t, l)
		unlock(t, l)
		if released, err := c.ReleaseToken(t.Context(), "report", l.Token()); !released || err != nil {
			t.Errorf("ReleaseToken = %v, %v; want true, nil", released, err)
		}
		if _, err := c.TouchToken(t.Context(), "report", l.Token()); !errors.Is(err, sema.ErrNotHeld) {
			t.Errorf("TouchToken = %v, want ErrNotHeld", err)
		}
		time.Sleep(time.Hour - time.Second)
		var held *sema.HeldError
		if _, err := c.TryLock(t.Context(), "report", client.LockOptions{}); !errors.As(err, &held) || !held.Info.Sharing().Finished {
			t.Errorf("a second before the hour is over: %v", err)
		}
		time.Sleep(2 * time.Second)
		next, err := c.TryLock(t.Context(), "report", client.LockOptions{})
		if err != nil {
			t.Fatalf("when the hour is over: %v", err)
		}
		unlock(t, next)
	})
}
