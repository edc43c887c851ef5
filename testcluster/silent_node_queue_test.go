package testcluster

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
)

// The first waiter's node goes silent. The waiter must notice within the TTL of 2 s, or the second
// waiter would be served first.
func TestQueueOrderSurvivesSilentNodeWithShortTTL(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	for what, inject := range map[string]func(c *Cluster, next string){
		"the leader loses power": func(c *Cluster, _ string) { c.CutPower(c.Leader().ID()) },
		"the first waiter is partitioned from the leader": func(c *Cluster, next string) {
			leader := c.Leader().ID()
			c.Silence(next, leader)
			c.Silence(leader, next)
		},
	} {
		t.Run(what, func(t *testing.T) {
			Run(t, Options{Seed: 1}, func(t *testing.T, c *Cluster) {
				for round := range testutil.Scale(1, 3) {
					if round > 0 {
						<-time.After(15 * time.Second) // lets the cluster recover
					}
					if order := servingOrder(t, c, inject); !slices.Equal(order, []int{0, 1, 2, 3}) {
						t.Errorf("round %d: served in the order %v", round, order)
					}
					c.Heal()
					for _, id := range c.IDs() {
						if c.Node(id) == nil {
							c.Start(id)
						}
					}
				}
			})
		})
	}
}

// servingOrder queues four waiters, injects a fault and releases the lock. It returns the order in
// which the waiters were served.
func servingOrder(t *testing.T, c *Cluster, inject func(c *Cluster, next string)) (order []int) {
	opts := client.LockOptions{Timeout: 2 * time.Second}
	held, err := c.Client().Lock(t.Context(), "short", opts)
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	var waiting sync.WaitGroup
	next := ""
	for i := range 4 {
		cl := c.Client()
		queued := make(chan struct{}, 1)
		if i == 0 {
			next = cl.Name
		}
		opts := opts
		opts.Notify = func(sema.Place) { signalOnce(queued) }
		waiting.Go(func() {
			l, err := cl.Lock(t.Context(), "short", opts)
			if err != nil {
				t.Error(err)
				return
			}
			mu.Lock()
			order = append(order, i)
			mu.Unlock()
			if err := l.Unlock(context.WithoutCancel(t.Context())); err != nil {
				t.Logf("unlock: %v", err) // the lock may have been lost meanwhile
			}
		})
		<-queued
	}
	<-time.After(3 * time.Second)
	inject(c, next)
	if err := held.Unlock(context.WithoutCancel(t.Context())); err != nil {
		t.Logf("unlock: %v", err)
	}
	waiting.Wait()
	return order
}

// The leader is alive, so the queue position runs out while the waiter's node waits 3 s for an election.
func TestWaiterLeavesNodeThatIsCutOffFromItsPeers(t *testing.T) {
	Run(t, Options{Tune: func(cfg *cluster.Config) { cfg.WaiterLinger = 2 * time.Second }}, func(t *testing.T, c *Cluster) {
		leader := c.Leader()
		follower := c.Follower().ID()
		_, err := leader.Acquire(t.Context(), "job", "holder", time.Hour)
		testutil.Must(t, err)
		cl := c.ClientOf(follower, leader.ID())
		queued := make(chan struct{}, 1)
		c.Partition([]string{cl.Name}, []string{leader.ID()})
		defer background(func(ctx context.Context) {
			_, _ = cl.Lock(ctx, "job", client.LockOptions{Notify: func(sema.Place) { signalOnce(queued) }}) // ends canceled
		})()
		<-queued
		c.Heal()
		time.Sleep(15 * time.Second)

		c.Partition([]string{follower}, c.others(follower))
		c.net.Reset(partitioned([]string{follower}, c.others(follower)))
		for range 600 {
			time.Sleep(10 * time.Millisecond)
			if info, err := leader.Get(t.Context(), "job"); err != nil || info.Waiting != 1 {
				t.Fatalf("got %d waiters, %v, want 1", info.Waiting, err)
			}
		}
	})
}
