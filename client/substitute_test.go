package client_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
)

// dialBalancers is like dialBalanced for several load balancers, each of which starts at the first node.
func dialBalancers(t *testing.T, nodes []*guardedNode, count int) (*client.Client, map[string]*atomic.Int64) {
	var endpoints []string
	dials := map[string]*atomic.Int64{}
	for i := range count {
		addr := fmt.Sprint("127.0.0.1:", 7000+i)
		endpoints = append(endpoints, addr)
		dials[addr] = new(atomic.Int64)
	}
	balance := grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		turn := int(dials[addr].Add(1) - 1)
		return dialNode(ctx, nodes[turn%len(nodes)].addr)
	})
	return dialWith(t, client.Config{Endpoints: endpoints, DialOptions: []grpc.DialOption{balance}}), dials
}

func TestRejectionsOpenFewConnections(t *testing.T) {
	for _, endpoints := range []int{1, 3} {
		t.Run(fmt.Sprint(endpoints), func(t *testing.T) {
			withGuardedNodes(t, func(t *testing.T, nodes []*guardedNode, _ *client.Client, rejection error) {
				c, dials := dialBalancers(t, nodes, endpoints)
				l := lock(t, c, "job", client.LockOptions{})
				for _, n := range nodes {
					n.reject(rejection)
				}
				time.Sleep(25 * time.Second) // the first replacement follows the renewal at 10 s
				for addr, count := range dials {
					if got, want := count.Load(), int64(1+4+2); got != want {
						t.Errorf("%s got %d connections, want %d", addr, got, want)
					}
				}

				for _, n := range nodes {
					n.rejection.Store(nil)
				}
				time.Sleep(time.Minute)
				testutil.Must(t, context.Cause(l.Context()))
			})
		})
	}
}

func TestRejectedReleasesShareAConnectionBehindTwoBalancers(t *testing.T) {
	withGuardedNodes(t, func(t *testing.T, nodes []*guardedNode, _ *client.Client, rejection error) {
		c, dials := dialBalancers(t, nodes, 2)
		var locks []*client.Lock
		for i := range 10 {
			locks = append(locks, lock(t, c, fmt.Sprint("job", i), client.LockOptions{}))
		}
		nodes[0].reject(rejection)
		var releases sync.WaitGroup
		for _, l := range locks {
			releases.Go(func() {
				if err := l.Unlock(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		releases.Wait()
		for addr, count := range dials {
			if got := count.Load(); got > 2 {
				t.Errorf("%s got %d connections, want at most 2", addr, got)
			}
		}
	})
}

func TestRejectedReleaseIsRepeatedBehindManyBalancers(t *testing.T) {
	withGuardedNodes(t, func(t *testing.T, nodes []*guardedNode, _ *client.Client, rejection error) {
		c, _ := dialBalancers(t, nodes, 4)
		l := lock(t, c, "job", client.LockOptions{})
		nodes[0].reject(rejection)
		time.Sleep(15 * time.Second) // the renewal moves to a substitute
		testutil.Must(t, l.Unlock(t.Context()))
	})
}

func TestReleaseDialsAfterRenewalsHaveSpentTheirBudget(t *testing.T) {
	withGuardedNodes(t, func(t *testing.T, nodes []*guardedNode, _ *client.Client, rejection error) {
		route := append(slices.Repeat(nodes[:1], 1+4+2), nodes[1]) // see TestRejectionsOpenFewConnections
		c, _ := dialBalanced(t, route)
		l := lock(t, c, "job", client.LockOptions{})
		nodes[0].reject(rejection)
		time.Sleep(25 * time.Second)
		testutil.Must(t, l.Unlock(t.Context()))
	})
}

func TestLockBehindBalancersSurvivesACutOffNode(t *testing.T) {
	for _, endpoints := range []int{1, 2} {
		t.Run(fmt.Sprint(endpoints), virtual(func(t *testing.T) {
			nodes := startGuardedNodes(t)
			c, _ := dialBalancers(t, nodes, endpoints)
			l := lock(t, c, "job", client.LockOptions{})
			nodes[0].delay.Store(int64(3 * time.Second)) // it waits for an election
			nodes[0].reject(&sema.NotLeaderError{})
			time.Sleep(3 * sema.DefaultTimeout)
			if err := context.Cause(l.Context()); err != nil {
				t.Error(err)
			}
			nodes[0].rejection.Store(nil)
			c.StopRenewing()
			time.Sleep(3 * time.Second) // for the delayed calls
		}))
	}
}
