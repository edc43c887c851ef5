package client_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport"
)

// guardedNode is one of several nodes that share their state, but not their access rules.
type guardedNode struct {
	*fakenode.Node
	addr      string
	kill      func()
	rejection atomic.Pointer[error] // the error for names that start with "job"
	delay     atomic.Int64          // of each renewal, a time.Duration
	calls     atomic.Int64          // renewals and releases
}

func (n *guardedNode) reject(err error) { n.rejection.Store(&err) }

func (n *guardedNode) check(name string) error {
	if err := n.rejection.Load(); err != nil && strings.HasPrefix(name, "job") {
		return *err
	}
	return nil
}

func (n *guardedNode) Touch(ctx context.Context, req wire.TouchRequest) (sema.Info, error) {
	n.calls.Add(1)
	if err := n.check(req.Name); err != nil {
		return sema.Info{}, err
	}
	return n.Node.Touch(ctx, req)
}

func (n *guardedNode) Release(ctx context.Context, req wire.ReleaseRequest) (bool, error) {
	n.calls.Add(1)
	if err := n.check(req.Name); err != nil {
		return false, err
	}
	return n.Node.Release(ctx, req)
}

// TouchAll is like a node's: it rejects an unknown token as a whole, and denies each lock separately.
func (n *guardedNode) TouchAll(ctx context.Context, req wire.TouchAllRequest) ([]wire.TouchOutcome, error) {
	n.calls.Add(1)
	time.Sleep(time.Duration(n.delay.Load()))
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	var outcomes []wire.TouchOutcome
	for _, hold := range req.Holds {
		err := n.check(hold.Name)
		if err != nil && !errors.Is(err, sema.ErrDenied) {
			return nil, err
		}
		if err == nil {
			_, err = n.Node.Touch(ctx, wire.TouchRequest{Name: hold.Name, Token: hold.Token})
		}
		outcomes = append(outcomes, wire.TouchOutcome{Err: err})
	}
	return outcomes, nil
}

func startGuardedNodes(t *testing.T) []*guardedNode {
	state := new(fakenode.Node)
	var nodes []*guardedNode
	for i := range 3 {
		n := &guardedNode{Node: state}
		var err error
		n.addr, n.kill, err = start("127.0.0.1:0", transport.ServerConfig{NodeID: fmt.Sprint("n", i), Backend: n})
		testutil.Must(t, err)
		t.Cleanup(n.kill)
		nodes = append(nodes, n)
	}
	return nodes
}

// withGuardedNodes runs a test for each kind of rejection. The client starts at the first node.
func withGuardedNodes(t *testing.T, test func(t *testing.T, nodes []*guardedNode, c *client.Client, rejection error)) {
	for name, rejection := range map[string]error{"unauthenticated": sema.ErrUnauthenticated, "denied": sema.ErrDenied} {
		t.Run(name, virtual(func(t *testing.T) {
			nodes := startGuardedNodes(t)
			var endpoints []string
			for _, n := range nodes {
				endpoints = append(endpoints, n.addr)
			}
			test(t, nodes, dialWith(t, client.Config{Endpoints: endpoints}), rejection)
		}))
	}
}

func TestLockSurvivesNodesThatRejectIt(t *testing.T) {
	withGuardedNodes(t, func(t *testing.T, nodes []*guardedNode, c *client.Client, rejection error) {
		locks := []*client.Lock{lock(t, c, "job", client.LockOptions{}), lock(t, c, "other", client.LockOptions{})}
		nodes[0].reject(rejection)
		nodes[1].reject(rejection)
		time.Sleep(3 * sema.DefaultTimeout)
		for _, l := range locks {
			if err := errors.Join(context.Cause(l.Context()), l.Unlock(t.Context())); err != nil {
				t.Errorf("%s: %v", l.Name(), err)
			}
		}
		if got := nodes[0].calls.Load(); got != 1 && errors.Is(rejection, sema.ErrUnauthenticated) {
			t.Errorf("the first node got %d calls, want only the one that it rejected", got)
		}
	})
}

func TestIsolateSurvivesANodeThatRejectsIt(t *testing.T) {
	// A wrapper hides the client's own renewer, so that Isolate calls Touch.
	for name, wrap := range map[string]func(*client.Client) sema.Service{
		"client":  func(c *client.Client) sema.Service { return c },
		"wrapper": func(c *client.Client) sema.Service { return struct{ sema.Service }{c} },
	} {
		t.Run(name, func(t *testing.T) {
			withGuardedNodes(t, func(t *testing.T, nodes []*guardedNode, c *client.Client, rejection error) {
				_, err := sema.Isolate(t.Context(), wrap(c), "job", "me", func(ctx context.Context, _ sema.Info) (int, error) {
					nodes[0].reject(rejection)
					time.Sleep(3 * sema.DefaultTimeout)
					return 0, context.Cause(ctx)
				}, sema.IsolateOptions{})
				testutil.Must(t, err)
			})
		})
	}
}

func TestReleaseTriesOtherNodesAfterARejection(t *testing.T) {
	withGuardedNodes(t, func(t *testing.T, nodes []*guardedNode, c *client.Client, rejection error) {
		l := lock(t, c, "job", client.LockOptions{})
		nodes[0].reject(rejection)
		if err := l.Unlock(t.Context()); err != nil || nodes[0].Holder("job").Token != 0 {
			t.Errorf("Unlock returned %v, and the holder is %+v", err, nodes[0].Holder("job"))
		}
	})
}

// The only node that accepts the renewals is slower than the switch time, so the other nodes reject each of them first.
func TestRejectionLeavesOtherTriesOpen(t *testing.T) {
	withGuardedNodes(t, func(t *testing.T, nodes []*guardedNode, c *client.Client, rejection error) {
		l := lock(t, c, "job", client.LockOptions{})
		nodes[0].delay.Store(int64(5 * time.Second))
		nodes[1].reject(rejection)
		nodes[2].reject(rejection)
		granted := l.Deadline()
		time.Sleep(sema.DefaultTimeout/3 + 5*time.Second + time.Millisecond)
		if !l.Deadline().After(granted) {
			t.Error("the first try of the first renewal has not extended the lease")
		}
		time.Sleep(2 * sema.DefaultTimeout)
		if err := context.Cause(l.Context()); err != nil {
			t.Error(err)
		}
		if got := nodes[1].calls.Load(); got > 100 {
			t.Errorf("a rejecting node got %d calls for 7 renewals", got)
		}
		c.StopRenewing()
		time.Sleep(5 * time.Second) // for the delayed calls
	})
}

func TestCallsFailAtOnceIfAllNodesRejectThem(t *testing.T) {
	withGuardedNodes(t, func(t *testing.T, nodes []*guardedNode, c *client.Client, rejection error) {
		mustAcquire(t, c, "job")
		for _, n := range nodes {
			n.reject(rejection)
		}
		wantRejected := func(wantCalls ...int64) {
			t.Helper()
			began := time.Now()
			_, touchErr := c.Touch(t.Context(), "job")
			for _, err := range []error{touchErr, c.Release(t.Context(), "job")} {
				if !errors.Is(err, rejection) || err.Error() != rejection.Error() || time.Since(began) > 100*time.Millisecond {
					t.Errorf("got %v after %v, want %v at once", err, time.Since(began), rejection)
				}
			}
			var calls []int64
			for _, n := range nodes {
				calls = append(calls, n.calls.Swap(0))
			}
			slices.Sort(calls)
			if !slices.Equal(calls, wantCalls) {
				t.Errorf("the nodes got %v calls, want %v", calls, wantCalls)
			}
		}
		wantRejected(3, 3, 3) // one renewal and one release each, and three repeated releases
		nodes[2].kill()
		time.Sleep(time.Second)
		wantRejected(0, 3, 4)
	})
}

func TestLockIsLostIfAllNodesRejectIt(t *testing.T) {
	withGuardedNodes(t, func(t *testing.T, nodes []*guardedNode, c *client.Client, rejection error) {
		l := lock(t, c, "job", client.LockOptions{})
		for _, n := range nodes {
			n.reject(rejection)
		}
		time.Sleep(sema.DefaultTimeout)
		if err := context.Cause(l.Context()); !errors.Is(err, sema.ErrLost) {
			t.Errorf("got %v, want ErrLost", err)
		}
		if got := nodes[0].calls.Load(); got > 20 {
			t.Errorf("a node got %d renewals within one TTL", got)
		}
	})
}
