package client_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/core/lease"
	"github.com/semanode/sema/internal/testutil"
)

// dialBalanced returns a client whose only endpoint is a round-robin load balancer, and the number of its connections.
func dialBalanced(t *testing.T, nodes []*guardedNode) (*client.Client, *atomic.Int64) {
	c, dials := dialBalancers(t, nodes, 1)
	return c, dials["127.0.0.1:7000"]
}

func TestLockBehindBalancerSurvivesARejection(t *testing.T) {
	withGuardedNodes(t, func(t *testing.T, nodes []*guardedNode, _ *client.Client, rejection error) {
		c, dials := dialBalanced(t, nodes)
		l := lock(t, c, "job", client.LockOptions{})
		nodes[0].reject(rejection)
		time.Sleep(3 * sema.DefaultTimeout)
		testutil.Must(t, context.Cause(l.Context()))
		if got := dials.Load(); got > 2 {
			t.Errorf("9 renewals opened %d connections", got)
		}
		testutil.Must(t, l.Unlock(t.Context()))
	})
}

func TestIsolateBehindBalancerSurvivesARejection(t *testing.T) {
	withGuardedNodes(t, func(t *testing.T, nodes []*guardedNode, _ *client.Client, rejection error) {
		c, _ := dialBalanced(t, nodes)
		_, err := sema.Isolate(t.Context(), struct{ sema.Service }{c}, "job", "me", func(ctx context.Context, _ sema.Info) (int, error) {
			nodes[0].reject(rejection)
			time.Sleep(3 * sema.DefaultTimeout)
			return 0, context.Cause(ctx)
		}, sema.IsolateOptions{})
		testutil.Must(t, err)
	})
}

func TestRejectionBehindBalancerLeavesOtherTriesOpen(t *testing.T) {
	withGuardedNodes(t, func(t *testing.T, nodes []*guardedNode, _ *client.Client, rejection error) {
		c, _ := dialBalanced(t, nodes)
		l := lock(t, c, "job", client.LockOptions{})
		nodes[0].delay.Store(int64(5 * time.Second))
		nodes[1].reject(rejection)
		nodes[2].reject(rejection)
		granted := l.Deadline()
		time.Sleep(sema.DefaultTimeout/3 + 5*time.Second + time.Millisecond)
		if !l.Deadline().After(granted) {
			t.Error("the first try of the first renewal has not extended the lease")
		}
		c.StopRenewing()
		time.Sleep(5 * time.Second) // for the delayed calls
	})
}

func TestAllNodesBehindBalancerRejectTheLock(t *testing.T) {
	withGuardedNodes(t, func(t *testing.T, nodes []*guardedNode, _ *client.Client, rejection error) {
		c, dials := dialBalanced(t, nodes)
		mustAcquire(t, c, "job2")
		l := lock(t, c, "job", client.LockOptions{})
		for _, n := range nodes {
			n.reject(rejection)
		}
		time.Sleep(sema.DefaultTimeout / 2)
		began := time.Now()
		_, touchErr := c.Touch(t.Context(), "job2")
		for _, err := range []error{touchErr, c.Release(t.Context(), "job2")} {
			if !errors.Is(err, rejection) || time.Since(began) > time.Second {
				t.Errorf("got %v after %v, want %v promptly", err, time.Since(began), rejection)
			}
		}
		time.Sleep(sema.DefaultTimeout)
		if err := context.Cause(l.Context()); !errors.Is(err, sema.ErrLost) {
			t.Errorf("got %v, want ErrLost", err)
		}
		if got := dials.Load(); got > 8+3 { // three are for the release
			t.Errorf("the client opened %d connections within one TTL", got)
		}
	})
}

func TestReleaseOutlastsAnElectionAfterOneRejection(t *testing.T) {
	withGuardedNodes(t, func(t *testing.T, nodes []*guardedNode, c *client.Client, rejection error) {
		mustAcquire(t, c, "job")
		nodes[0].reject(rejection)
		for _, n := range nodes[1:] {
			n.reject(&sema.NotLeaderError{})
			time.AfterFunc(time.Second, func() { n.rejection.Store(nil) })
		}
		testutil.Must(t, c.Release(t.Context(), "job"))
	})
}

func TestReleaseBehindBalancerOutlastsAnElectionAfterOneRejection(t *testing.T) {
	withGuardedNodes(t, func(t *testing.T, nodes []*guardedNode, _ *client.Client, rejection error) {
		c, _ := dialBalanced(t, nodes)
		mustAcquire(t, c, "job")
		nodes[0].reject(rejection)
		for _, n := range nodes[1:] {
			n.reject(&sema.NotLeaderError{})
			time.AfterFunc(500*time.Millisecond, func() { n.rejection.Store(nil) })
		}
		testutil.Must(t, c.Release(t.Context(), "job"))
	})
}

func TestRejectedReleaseWaitsForASlowConnection(t *testing.T) {
	withGuardedNodes(t, func(t *testing.T, nodes []*guardedNode, _ *client.Client, rejection error) {
		var dials atomic.Int64
		balance := grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			if dials.Add(1) == 1 {
				return dialNode(ctx, nodes[0].addr)
			}
			select {
			case <-time.After(1200 * time.Millisecond):
				return dialNode(ctx, nodes[1].addr)
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		})
		c := dialWith(t, client.Config{Endpoints: []string{"127.0.0.1:7000"}, DialOptions: []grpc.DialOption{balance}})
		mustAcquire(t, c, "job")
		nodes[0].reject(rejection)
		testutil.Must(t, c.Release(t.Context(), "job"))
	})
}

// During an election, a node can also hold a call until the try times out.
func TestReleaseOutlastsTimeoutsAfterOneRejection(t *testing.T) {
	withGuardedNodes(t, func(t *testing.T, nodes []*guardedNode, c *client.Client, rejection error) {
		mustAcquire(t, c, "job")
		nodes[0].reject(rejection)
		elected := time.Now().Add(7 * time.Second)
		nodes[1].Intercept(func(ctx context.Context, _ any, apply func() error) error { // the nodes share the interceptor
			if time.Now().Before(elected) {
				<-ctx.Done()
				return ctx.Err()
			}
			return apply()
		})
		testutil.Must(t, c.Release(t.Context(), "job"))
	})
}

func TestCallsFailIfTheOnlyNodeThatDoesNotRejectThemIsFrozen(t *testing.T) {
	for name, frozenAddr := range map[string]func(*testing.T) string{
		"handshake": func(t *testing.T) string { return silentAddr(t) },
		"call": func(t *testing.T) string {
			n := serve(t, nil)
			n.hang()
			return n.addr
		},
	} {
		t.Run(name, func(t *testing.T) {
			withGuardedNodes(t, func(t *testing.T, nodes []*guardedNode, _ *client.Client, rejection error) {
				c := dialWith(t, client.Config{Endpoints: []string{nodes[0].addr, nodes[1].addr, frozenAddr(t)}})
				mustAcquire(t, c, "job")
				nodes[0].reject(rejection)
				nodes[1].reject(rejection)
				_, hedgedErr := c.Touch(lease.WithTTL(withTimeout(t, 20*time.Second), timeout), "job")
				_, touchErr := c.Touch(withTimeout(t, 20*time.Second), "job")
				releaseErr := c.Release(withTimeout(t, 20*time.Second), "job")
				for i, err := range []error{hedgedErr, touchErr, releaseErr} {
					if !errors.Is(err, rejection) {
						t.Errorf("call %d: got %v, want %v", i, err, rejection)
					}
				}
			})
		})
	}
}
