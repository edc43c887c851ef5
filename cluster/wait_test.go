package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/fairness"
	"github.com/semanode/sema/internal/wire"
)

func TestQueueIsFIFO(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		for _, from := range []*cluster.Node{h.leader(), h.follower()} {
			c := localClient(t, from)
			taken := fairness.TakeTurns(t, c, "fifo-"+from.ID(), 32, 32*6, nil)
			fairness.CheckOrder(t, taken)
			fairness.CheckFair(t, taken)
			if err := c.Close(); err != nil {
				t.Error(err)
			}
		}
	})
}

// The leader is killed twice during a series of handoffs. Waiters keep their queue positions, and
// holders keep their locks.
func TestQueueSurvivesTwoFailovers(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		c := h.client()
		const waiters, all = 32, 32 * 8
		killed := 0
		taken := fairness.TakeTurns(t, c, "a", waiters, all, func(n int) { // called by the holder, so never concurrently
			if n == all/3 || n == all*2/3 {
				id := h.leader().ID()
				h.kill(id)
				h.leader()
				h.start(id)
				killed++
			}
		})
		if killed != 2 {
			t.Errorf("killed %d leaders, want 2", killed)
		}
		fairness.CheckOrder(t, taken)
	})
}

func TestHandoffTakesOneEntry(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		const waiters = 50
		h := startHarness(t, 3, nil)
		leader := h.leader()
		ctx := t.Context()
		c := localClient(t, leader)
		lock, err := c.Lock(ctx, "a", client.LockOptions{})
		if err != nil {
			t.Fatal(err)
		}
		next := make(chan *client.Lock)
		for range waiters {
			go func() {
				lock, err := c.Lock(ctx, "a", client.LockOptions{})
				if err != nil {
					t.Error(err)
				}
				next <- lock
			}()
		}
		testutil.Eventually(t, "all waiters are queued", func() error {
			info, err := c.GetStale(ctx, "a")
			if err == nil && info.Waiting != waiters {
				err = fmt.Errorf("%d of %d", info.Waiting, waiters)
			}
			return err
		})
		before := leader.LastIndex()
		for range waiters {
			if err := lock.Unlock(ctx); err != nil {
				t.Fatal(err)
			}
			last := lock.Token()
			if lock = <-next; lock.Token() <= last {
				t.Fatalf("got token %d, want more than %d", lock.Token(), last)
			}
		}
		if n := commandEntries(t, leader, before); n != waiters {
			t.Errorf("%d handoffs took %d entries, want one each", waiters, n)
		}
		if err := lock.Unlock(ctx); err != nil {
			t.Error(err)
		}
	})
}

// Canceled waits leave no waiter, lock, goroutine or leader state behind.
func TestCanceledWaitsLeakNothing(t *testing.T) {
	testutil.Slow(t)
	// Not parallel, because it counts the goroutines of the process.
	inVirtualTime(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		c := localClient(t, h.follower())
		lock, err := c.Lock(t.Context(), "a", client.LockOptions{})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second) // lets the nodes start their own goroutines
		synctest.Wait()
		before := runtime.NumGoroutine()
		var wg sync.WaitGroup
		for i := range 1000 {
			ctx, cancel := context.WithCancel(t.Context())
			wg.Go(func() {
				defer cancel()
				_, err := c.Lock(ctx, "a", client.LockOptions{Notify: func(sema.Place) {
					if i%2 == 0 {
						cancel() // as soon as the waiter is queued
					}
				}})
				if !errors.Is(err, context.Canceled) || errors.Is(err, sema.ErrOutcomeUnknown) {
					t.Errorf("wait %d: got %v, want a definite cancellation", i, err)
				}
			})
			if i%2 == 1 {
				time.AfterFunc(time.Duration(i)*100*time.Microsecond, cancel)
			}
		}
		wg.Wait()
		testutil.Eventually(t, "the goroutines of the waits have exited", func() error {
			synctest.Wait()
			if now := runtime.NumGoroutine(); now > before+10 { // allows for a new connection between nodes
				return fmt.Errorf("got %d goroutines, had %d before", now, before)
			}
			return nil
		})
		info, err := c.Get(t.Context(), "a")
		if err != nil || info.Waiting != 0 || info.Token != lock.Token() {
			t.Errorf("got %+v, %v, want the original holder and no waiters", info, err)
		}
		if err := lock.Unlock(t.Context()); err != nil {
			t.Error(err)
		}
		if _, err := c.Get(t.Context(), "a"); !errors.Is(err, sema.ErrNotFound) {
			t.Errorf("after the unlock: got %v, want ErrNotFound", err)
		}
		awaitNoWaiters(t, h.leader())
	})
}

// The wait is canceled at the moment of the handoff, or just after it. Either the caller gets the lock
// or the lock is released.
func TestGrantRacingWithCancellationIsReleased(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		c := localClient(t, h.follower())
		won := 0
		undone := 0
		last := uint64(0)
		for i := range 40 {
			lock, err := c.Lock(t.Context(), "a", client.LockOptions{})
			if err != nil {
				t.Fatal(err)
			}
			if last != 0 && lock.Token() > last+1 {
				undone++ // a canceled waiter was granted the lock in between
			}
			last = lock.Token()
			ctx, cancel := context.WithCancel(t.Context())
			queued := make(chan struct{})
			result := make(chan *client.Lock)
			go func() {
				lock, _ := c.Lock(ctx, "a", client.LockOptions{Notify: func(sema.Place) { close(queued) }})
				result <- lock
			}()
			<-queued
			if i%2 == 0 {
				go cancel()
			}
			if err := lock.Unlock(t.Context()); err != nil {
				t.Fatal(err)
			}
			cancel()
			if lock := <-result; lock != nil {
				won++
				last = lock.Token()
				if err := lock.Unlock(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			if info, err := c.Get(t.Context(), "a"); !errors.Is(err, sema.ErrNotFound) {
				t.Fatalf("the lock is still held: %+v, %v", info, err)
			}
		}
		if t.Logf("the waiter got the lock %d times, and its grant was undone %d times", won, undone); won+undone == 0 {
			t.Error("no grant raced with a cancellation")
		}
	})
}

// enqueue starts a wait that lasts until ctx is done, and returns once the waiter is queued.
func (wait waitMethod) enqueue(ctx context.Context, t *testing.T, n *cluster.Node, name, owner string, seq uint64, retry bool) (result chan error) {
	t.Helper()
	result = make(chan error, 1)
	before := n.Entered()
	go func() {
		_, err := wait(n)(ctx, wire.AcquireRequest{Name: name, Owner: owner, Timeout: time.Minute, Retry: retry,
			Attempt: sema.Attempt{Client: sema.ClientID{byte(seq)}, Seq: seq, LowestOpen: seq}}, nil)
		result <- err
	}()
	testutil.Eventually(t, owner+" is queued", func() error {
		if n.Entered() <= before {
			return errors.New("the leader has no new connected waiter")
		}
		queue := queueOf(t, n, name)
		if !slices.Contains(queue, owner) {
			return fmt.Errorf("the queue is %v", queue)
		}
		return nil
	})
	return result
}

func queueOf(t *testing.T, n *cluster.Node, name string) []string {
	t.Helper()
	got, err := n.Backend().Get(t.Context(), sema.GetRequest{Name: name, Stale: true, Line: 100})
	if err != nil {
		t.Fatal(err)
	}
	var owners []string
	for _, waiter := range got.Line {
		owners = append(owners, waiter.Owner)
	}
	return owners
}

// A disconnected waiter keeps its queue position if it retries the attempt within WaiterLinger, and
// loses it otherwise.
func TestDisconnectedWaiterKeepsPositionDuringLinger(t *testing.T) {
	t.Parallel()
	forWaitMethods(t, func(t *testing.T, wait waitMethod) {
		h := startHarness(t, 1, func(c *cluster.Config) { c.WaiterLinger = 2 * time.Second })
		n := h.leader()
		acquire(t, n, "a", "holder", time.Minute)
		first, disconnect := context.WithCancel(t.Context())
		lost := wait.enqueue(first, t, n, "a", "first", 1, false)
		wait.enqueue(t.Context(), t, n, "a", "second", 2, false)
		disconnect()
		if err := <-lost; !errors.Is(err, sema.ErrOutcomeUnknown) {
			t.Fatalf("disconnected wait: got %v, want ErrOutcomeUnknown", err)
		}
		again, disconnectAgain := context.WithCancel(t.Context())
		wait.enqueue(again, t, n, "a", "first", 1, true)
		if queue := queueOf(t, n, "a"); !slices.Equal(queue, []string{"first", "second"}) {
			t.Fatalf("queue after reconnecting: got %v, want first, second", queue)
		}
		disconnectAgain()
		testutil.Eventually(t, "the disconnected waiter is removed", func() error {
			if queue := queueOf(t, n, "a"); !slices.Equal(queue, []string{"second"}) {
				return fmt.Errorf("the queue is %v", queue)
			}
			return nil
		})
		wait.enqueue(t.Context(), t, n, "a", "first", 1, true)
		if queue := queueOf(t, n, "a"); !slices.Equal(queue, []string{"second", "first"}) {
			t.Fatalf("queue after reconnecting late: got %v, want second, first", queue)
		}
	})
}

// A disconnected waiter is granted the lock and does not return, so the lock passes to the next waiter.
func TestGrantToDisconnectedWaiterIsRevoked(t *testing.T) {
	t.Parallel()
	forWaitMethods(t, func(t *testing.T, wait waitMethod) {
		h := startHarness(t, 1, func(c *cluster.Config) { c.WaiterLinger = 2 * time.Second })
		n := h.leader()
		acquire(t, n, "a", "holder", time.Minute)
		ctx, disconnect := context.WithCancel(t.Context())
		lost := wait.enqueue(ctx, t, n, "a", "gone", 1, false)
		next := wait.enqueue(t.Context(), t, n, "a", "next", 2, false)
		disconnect()
		<-lost
		if err := n.Release(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
		if info, err := n.Get(t.Context(), "a"); err != nil || info.Owner != "gone" {
			t.Fatalf("got %+v, %v, want a grant to the disconnected waiter", info, err)
		}
		if err := <-next; err != nil {
			t.Fatal(err)
		}
	})
}

// WaiterLinger does not apply after a call's own deadline, because the client will not return.
func TestDeadlineRemovesWaiterImmediately(t *testing.T) {
	t.Parallel()
	forWaitMethods(t, func(t *testing.T, wait waitMethod) {
		h := startHarness(t, 1, func(c *cluster.Config) { c.WaiterLinger = time.Hour })
		n := h.leader()
		acquire(t, n, "a", "holder", time.Minute)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		<-wait.enqueue(ctx, t, n, "a", "impatient", 1, false)
		testutil.Eventually(t, "the queue is empty", func() error {
			if queue := queueOf(t, n, "a"); len(queue) != 0 {
				return fmt.Errorf("the queue is %v", queue)
			}
			return nil
		})
	})
}

// After WaiterGrace, a new leader removes the waiters that have not reconnected and revokes the grants
// that they received meanwhile. A waiter that reconnected keeps its position.
func TestNewLeaderRemovesWaitersAfterGrace(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	forWaitMethods(t, func(t *testing.T, wait waitMethod) {
		h := startHarness(t, 3, func(c *cluster.Config) { c.WaiterGrace = 3 * time.Second; c.WaiterLinger = time.Hour })
		old := h.leader()
		acquire(t, old, "a", "holder", time.Minute)
		held := acquire(t, old, "b", "holder", time.Minute)
		for i, owner := range []string{"dead", "alive", "dead too"} {
			wait.enqueue(t.Context(), t, old, "a", owner, uint64(i+1), false)
		}
		wait.enqueue(t.Context(), t, old, "b", "dead and granted", 4, false)
		h.kill(old.ID())
		leader := h.leader()
		alive := wait.enqueue(t.Context(), t, leader, "a", "alive", 2, true)
		if queue := queueOf(t, leader, "a"); !slices.Equal(queue, []string{"dead", "alive", "dead too"}) {
			t.Fatalf("the new leader has the wrong queue: %v", queue)
		}
		if _, err := leader.Backend().Release(t.Context(), wire.ReleaseRequest{Name: "b", Token: held.Token}); err != nil {
			t.Fatal(err)
		}
		if info, err := leader.Get(t.Context(), "b"); err != nil || info.Owner != "dead and granted" {
			t.Fatalf("during the grace period: got %+v, %v, want a grant to the disconnected waiter", info, err)
		}
		testutil.Eventually(t, "the disconnected waiters are removed", func() error {
			queue := queueOf(t, leader, "a")
			_, err := leader.Backend().Get(t.Context(), sema.GetRequest{Name: "b", Stale: true})
			if !slices.Equal(queue, []string{"alive"}) || !errors.Is(err, sema.ErrNotFound) {
				return fmt.Errorf("the queue of a is %v; get b: %v", queue, err)
			}
			return nil
		})
		info, err := leader.Get(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := leader.Backend().Release(t.Context(), wire.ReleaseRequest{Name: "a", Token: info.Token}); err != nil {
			t.Fatal(err)
		}
		if err := <-alive; err != nil {
			t.Fatal(err)
		}
	})
}

func TestWaitersAreNotifiedOfPosition(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		c := localClient(t, h.follower())
		acquire(t, c, "a", "holder", time.Minute)
		var leave []context.CancelFunc
		positions := make([]chan sema.Place, 5)
		for i := range positions {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			leave = append(leave, cancel)
			positions[i] = make(chan sema.Place, 100)
			go func() { _, _ = c.Lock(ctx, "a", client.LockOptions{Notify: func(p sema.Place) { positions[i] <- p }}) }()
			if p := <-positions[i]; p.Position != i+1 || p.Holder.Owner != "holder" {
				t.Fatalf("waiter %d got the wrong position: %+v", i+1, p)
			}
		}
		for _, gone := range []int{1, 0} { // from the middle, then from the head
			leave[gone]()
		}
		for i, want := range map[int]int{2: 1, 3: 2, 4: 3} {
			for p := range positions[i] {
				if p.Position == want {
					break
				}
				if p.Position < want || p.Position > i+1 {
					t.Fatalf("waiter %d got the wrong position: %+v", i+1, p)
				}
			}
		}
	})
}
