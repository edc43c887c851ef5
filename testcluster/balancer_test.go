package testcluster

import (
	"context"
	"errors"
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
	"github.com/semanode/sema/internal/testkit/memnet"
	"github.com/semanode/sema/internal/testutil"
)

// reconnectLimit is the documented time in which a client leaves a node without a leader.
const reconnectLimit = 5 * time.Second

// balancedClient reaches the cluster only through a TCP load balancer.
type balancedClient struct {
	*client.Client
	backend atomic.Value // the ID of the node that gets new connections
	dials   atomic.Int64
}

// newBalancedClient returns a client that is connected to the given node.
func newBalancedClient(t *testing.T, c *Cluster, id string) *balancedClient {
	const balancer = "balancer:7362"
	b := &balancedClient{}
	b.backend.Store(id)
	machine := c.Client()
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		if addr != balancer {
			return nil, errors.New("no route to host")
		}
		b.dials.Add(1)
		return machine.net.Dial(ctx, endpoints([]string{b.backend.Load().(string)})[0])
	}
	var err error
	b.Client, err = c.connect(machine, []string{balancer}, grpc.WithContextDialer(dial))
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, b.Close()) })
	testutil.Must(t, b.cycle("warm-up", time.Minute))
	b.dials.Store(0)
	return b
}

// cycle acquires and releases a lock.
func (b *balancedClient) cycle(name string, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	lock, err := b.Lock(ctx, name, client.LockOptions{})
	if err != nil {
		return err
	}
	return lock.Unlock(ctx)
}

// queueAheadOfRival queues b and then a rival. The function that it returns checks that b is served first.
func (b *balancedClient) queueAheadOfRival(t *testing.T, c *Cluster) (checkTurn func()) {
	blocker, err := c.Client().Lock(t.Context(), "job", client.LockOptions{})
	testutil.Must(t, err)
	result := make(chan error, 1)
	go func() { result <- b.cycle("job", time.Minute) }()
	time.Sleep(time.Second)
	rival := c.Client()
	go func() { _, _ = rival.AcquireWait(t.Context(), "job", "rival", time.Hour, nil) }()
	time.Sleep(time.Second)
	return func() {
		testutil.Must(t, blocker.Unlock(t.Context()))
		if err := <-result; err != nil {
			t.Errorf("the waiter lost its queue position: %v", err)
		}
	}
}

// cutOffFromPeers drops the traffic between one node and the others, one of which it returns.
func cutOffFromPeers(c *Cluster, id string) (peer string) {
	ids := c.IDs()
	c.net.Impose(&memnet.Rule{Block: true, Match: func(from, to string) bool {
		betweenNodes := slices.Contains(ids, from) && slices.Contains(ids, to)
		return betweenNodes && (from == id) != (to == id)
	}})
	return ids[(slices.Index(ids, id)+1)%len(ids)]
}

func forLeaderAndFollower(t *testing.T, test func(t *testing.T, c *Cluster, id string)) {
	t.Run("leader", func(t *testing.T) {
		Run(t, Options{}, func(t *testing.T, c *Cluster) { test(t, c, c.Leader().ID()) })
	})
	t.Run("follower", func(t *testing.T) {
		Run(t, Options{}, func(t *testing.T, c *Cluster) { test(t, c, c.Follower().ID()) })
	})
}

func TestBalancedClientLeavesCutOffNode(t *testing.T) {
	t.Parallel()
	for _, callLimit := range []time.Duration{300 * time.Millisecond, time.Minute} {
		t.Run(callLimit.String(), func(t *testing.T) {
			forLeaderAndFollower(t, func(t *testing.T, c *Cluster, id string) {
				b := newBalancedClient(t, c, id)
				b.backend.Store(cutOffFromPeers(c, id))
				time.Sleep(ServesWithin(c.opts.ElectionTimeout))

				began := time.Now()
				for done := false; !done; {
					err := b.cycle(fmt.Sprint("job-", c.Elapsed()), callLimit)
					if took := time.Since(began); took > reconnectLimit {
						t.Fatalf("result after %v: %v", took, err)
					}
					done = err == nil
				}
				testutil.Must(t, b.cycle("next", 100*time.Millisecond))
				if got := b.dials.Load(); got != 1 {
					t.Errorf("the client opened %d connections, want 1", got)
				}
			})
		})
	}
}

func TestBalancedWaiterKeepsPositionAtCutOffNode(t *testing.T) {
	t.Parallel()
	forLeaderAndFollower(t, func(t *testing.T, c *Cluster, id string) {
		b := newBalancedClient(t, c, id)
		checkTurn := b.queueAheadOfRival(t, c)
		b.backend.Store(cutOffFromPeers(c, id))
		time.Sleep(20 * time.Second)
		checkTurn()
	})
}

func TestBalancedClientKeepsConnectionThroughLeaderChange(t *testing.T) {
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		b := newBalancedClient(t, c, c.Follower().ID())
		checkTurn := b.queueAheadOfRival(t, c)
		c.Stop(c.Leader().ID())
		time.Sleep(20 * time.Second)
		checkTurn()
		if got := b.dials.Load(); got != 0 {
			t.Errorf("the client opened %d connections, want none", got)
		}
	})
}

func TestBalancedClientDialsRarelyWithoutMajority(t *testing.T) {
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		b := newBalancedClient(t, c, "n1")
		c.Kill("n2")
		c.Kill("n3")
		time.Sleep(5 * time.Second)

		var calls sync.WaitGroup
		for i := range 20 {
			calls.Go(func() {
				if err := b.cycle(fmt.Sprint("job-", i), 30*time.Second); err == nil {
					t.Error("acquired a lock without a majority")
				}
			})
		}
		calls.Wait()
		if got := b.dials.Load(); got > 12 {
			t.Errorf("the client opened %d connections in 30 s, want at most 12", got)
		}

		time.Sleep(2 * sema.DefaultTimeout)
		b.dials.Store(0)
		time.Sleep(30 * time.Second)
		if got := b.dials.Load(); got != 0 {
			t.Errorf("the idle client opened %d connections", got)
		}
	})
}

func TestBalancedClientOutlastsSlowHealthCheck(t *testing.T) {
	t.Parallel()
	forLeaderAndFollower(t, func(t *testing.T, c *Cluster, id string) {
		const detection = 20 * time.Second
		b := newBalancedClient(t, c, id)
		peer := cutOffFromPeers(c, id)
		time.AfterFunc(detection, func() { b.backend.Store(peer) })
		testutil.Must(t, b.cycle("job", detection+reconnectLimit))
	})
}

func TestBalancedWaiterKeepsConnectionWhenMajorityReturns(t *testing.T) {
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		b := newBalancedClient(t, c, "n1")
		_, err := c.Client().Acquire(t.Context(), "job", "blocker", time.Hour)
		testutil.Must(t, err)
		go func() { _, _ = b.AcquireWait(t.Context(), "job", "waiter", time.Hour, nil) }()
		c.Kill("n2")
		c.Kill("n3")
		time.Sleep(10 * time.Second)
		c.Start("n2")
		c.Leader()
		time.Sleep(500 * time.Millisecond)

		b.dials.Store(0)
		time.Sleep(10 * time.Second)
		if got := b.dials.Load(); got != 0 {
			t.Errorf("the client opened %d connections although its node had a leader", got)
		}
	})
}
