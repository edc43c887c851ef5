package transport_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// forceNode is a backend that returns the next of its pages for each call.
type forceNode struct {
	fakenode.Node
	received []wire.HoldsRequest
	pages    []wire.HoldsPage
	errs     []error // the error of each call, by index; later calls succeed
}

func (f *forceNode) CountHolds(_ context.Context, req wire.HoldsRequest) (wire.HoldsPage, error) {
	f.received = append(f.received, req)
	i := len(f.received) - 1
	if i < len(f.errs) && f.errs[i] != nil {
		return wire.HoldsPage{}, f.errs[i]
	}
	return f.pages[i], nil
}

func (f *forceNode) EndHolds(ctx context.Context, req wire.HoldsRequest) (wire.HoldsPage, error) {
	return f.CountHolds(ctx, req)
}

// The error for a missing method names the node that lacks it, whether a client or a follower calls that node.
func TestMissingMethodErrorNamesTheNode(t *testing.T) {
	virtual(t, func(t *testing.T) {
		addr := runGRPC(t, grpc.NewServer()) // has no Force service
		follows := &forceNode{errs: []error{&sema.NotLeaderError{Leader: sema.Leader{ID: "n1", RaftAddr: addr}}, &sema.NotLeaderError{Leader: sema.Leader{ID: "n1", RaftAddr: addr}}}}
		newer := serveBackend(t, "n3", follows, newPeers(t), nil)
		for name, tc := range map[string]struct{ endpoint, message string }{
			"called by a client":     {addr, addr + " runs a version"},
			"called by a newer node": {newer.addr, "node n1 (the leader) runs a version"},
		} {
			c, err := client.New(client.Config{Endpoints: []string{tc.endpoint}, DialOptions: []grpc.DialOption{grpc.WithContextDialer(dialer(t))}})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			_, countErr := c.CountHolds(testContext(t), "jobs/")
			_, endErr := c.ForceReleaseAll(testContext(t), client.Holds{Prefix: "jobs/", LastToken: 7}, nil)
			for _, err := range []error{countErr, endErr} {
				if !errors.Is(err, sema.ErrUpgrading) || !strings.Contains(err.Error(), tc.message) {
					t.Errorf("%s: %v", name, err)
				}
			}
		}
	})
}

// The client requests each page with the same token limit, sums the results, and stops if the callback
// returns false.
func TestBulkReleaseRequestsEveryPage(t *testing.T) {
	virtual(t, func(t *testing.T) {
		pages := []wire.HoldsPage{{Holds: 5, Next: "jobs/5", More: true, UpTo: 9}, {Holds: 0, Next: "jobs/7", More: true, UpTo: 9, Unsure: true}, {Holds: 2, Next: "jobs/9", UpTo: 9}}
		f := &forceNode{pages: append(pages, append(pages, pages...)...)}
		m := serveBackend(t, "n1", f, nil, nil)
		c, err := client.New(client.Config{Endpoints: []string{m.addr}, DialOptions: []grpc.DialOption{grpc.WithContextDialer(dialer(t))}})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		holds, err := c.CountHolds(testContext(t), "jobs/")
		if err != nil || holds != (client.Holds{Prefix: "jobs/", Count: 7, LastToken: 9}) {
			t.Fatalf("%+v, %v", holds, err)
		}
		var progress []client.Ended
		ended, err := c.ForceReleaseAll(testContext(t), holds, func(e client.Ended) bool {
			progress = append(progress, e)
			return true
		})
		if err != nil || ended != (client.Ended{Holds: 7, AtLeast: true}) || len(progress) != 2 || progress[0] != (client.Ended{Holds: 5}) {
			t.Errorf("%+v, %v, with progress %+v", ended, err, progress)
		}
		if ended, err = c.ForceReleaseAll(testContext(t), holds, func(client.Ended) bool { return false }); err != nil || ended.Holds != 5 || len(f.received) != 7 {
			t.Errorf("stopped after the first page: %+v, %v, %d calls", ended, err, len(f.received))
		}
		for i, want := range []wire.HoldsRequest{{}, {After: "jobs/5", UpTo: 9}, {After: "jobs/7", UpTo: 9}, {UpTo: 9}, {After: "jobs/5", UpTo: 9}, {After: "jobs/7", UpTo: 9}, {UpTo: 9}} {
			if want.Prefix = "jobs/"; f.received[i] != want {
				t.Errorf("call %d was %+v, want %+v", i, f.received[i], want)
			}
		}
	})
}

// Invalid requests do not reach the backend.
func TestBulkReleaseRejectsInvalidRequests(t *testing.T) {
	virtual(t, func(t *testing.T) {
		f := new(forceNode)
		m := serveBackend(t, "n1", f, nil, nil)
		c := semav1.NewForceClient(m.conn)
		for _, req := range []*semav1.EndHoldsRequest{{Prefix: "jobs/"}, {Prefix: "a\nb", UpTo: 1}, {After: strings.Repeat("x", sema.MaxNameBytes+1), UpTo: 1}} {
			if _, err := c.EndHolds(testContext(t), req); status.Code(err) != codes.InvalidArgument || len(f.received) > 0 {
				t.Errorf("%v: %v", req, err)
			}
		}
	})
}
