package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
)

func TestLocksSurviveFailover(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		leader := h.leader()
		held := acquire(t, leader, "held", "alice", 30*time.Second)
		clock := leader.Clock()
		h.kill(leader.ID())
		next := h.leader()
		if got := acquire(t, next, "held", "bob", time.Second); got.Status != sema.OwnedBySomeoneElse || got.Token != held.Token {
			t.Fatalf("the lock did not survive the failover: %+v", got)
		}
		if fresh := acquire(t, next, "fresh", "bob", time.Second); fresh.Token <= held.Token {
			t.Fatalf("got token %d, want more than %d", fresh.Token, held.Token)
		}
		if next.Clock() < clock {
			t.Fatalf("cluster time went back from %v to %v", clock, next.Clock())
		}
		h.start(leader.ID())
		testutil.Eventually(t, "the old leader has caught up", func() error {
			_, err := h.nodes[leader.ID()].Backend().Get(context.Background(), sema.GetRequest{Name: "fresh", Stale: true})
			return err
		})
	})
}

func TestClusterTimeStopsWithoutLeader(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		leader := h.leader()
		held := acquire(t, leader, "held", "alice", 5*time.Second)
		for id := range h.nodes {
			h.kill(id)
		}
		killedAt := time.Now()
		time.Sleep(time.Minute)
		for id := range h.cfgs {
			h.start(id)
		}
		got := acquire(t, h.leader(), "held", "bob", time.Second)
		if got.Status != sema.OwnedBySomeoneElse || got.Token != held.Token {
			t.Fatalf("after %v without a leader: got %+v, want the lock still held", time.Since(killedAt), got)
		}
		if left := time.Until(got.ExpiresAt); left < 4*time.Second || left > 5*time.Second {
			t.Fatalf("got %v of the 5s TTL left after %v without a leader, want at least 4s", left, time.Since(killedAt))
		}
	})
}

func TestCloseTransfersLeadership(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		// A node that lost the first election can remain a candidate until its election timer fires, even
		// while it accepts the leader's entries. Until then it ignores a request to take over.
		time.Sleep(2 * electionTimeout)
		leader := h.leader()
		acquire(t, leader, "before", "alice", time.Minute)
		closing := time.Now()
		h.close(leader.ID())
		acquire(t, h.leader(), "after", "alice", time.Minute)
		if took := time.Since(closing); took > electionTimeout/10 { // Followers take at least 1/8 of it to replace a dead leader.
			t.Fatalf("the next leader responded after %v, so leadership was not transferred", took)
		}
		if err := leader.Err(); err != nil {
			t.Fatalf("Err after Close: got %v, want nil", err)
		}
		if _, err := leader.Acquire(context.Background(), "late", "alice", time.Minute); err == nil {
			t.Fatal("Acquire succeeded on a closed node")
		}
		if err := leader.Close(); err != nil {
			t.Fatalf("second Close: %v", err)
		}
	})
}

func TestDiskFailureStopsNode(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		leader := h.leader()
		held := acquire(t, leader, "held", "alice", time.Minute)
		if err := leader.CloseLog(); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		if _, err := leader.Acquire(ctx, "unlucky", "alice", time.Minute); !errors.Is(err, sema.ErrOutcomeUnknown) && !errors.Is(err, sema.ErrNotLeader) {
			t.Fatalf("acquire on a failed disk: got %v, want ErrOutcomeUnknown or ErrNotLeader", err)
		}
		h.awaitFailure(leader, "disk failed")
		if got := acquire(t, h.leader(), "held", "bob", time.Second); got.Token != held.Token {
			t.Fatalf("the lock did not survive the failure: %+v", got)
		}
	})
}

func TestDiskStallStopsNode(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, func(c *cluster.Config) { c.WatchdogTimeout = 5 * time.Second })
		leader := h.leader()
		held := acquire(t, leader, "held", "alice", time.Minute)
		stopped := h.killFollower() // two followers could commit without the leader's disk
		defer h.disks[leader.ID()].stall()()
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		began := time.Now()
		if _, err := leader.Acquire(ctx, "unlucky", "alice", time.Minute); !errors.Is(err, sema.ErrOutcomeUnknown) || !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("acquire on a stalled disk: got %v, want ErrOutcomeUnknown", err)
		}
		if _, _ = leader.Acquire(ctx, "held", "bob", time.Minute); time.Since(began) > time.Second { // It may be rejected from memory.
			t.Fatalf("Acquire returned after %v, later than its deadline", time.Since(began))
		}
		h.awaitFailure(leader, "disk stalled")
		h.start(stopped)
		if got := acquire(t, h.leader(), "held", "bob", time.Second); got.Token != held.Token {
			t.Fatalf("the lock did not survive the failure: %+v", got)
		}
	})
}

// awaitFailure waits until a node shuts down, and checks that its error contains cause.
func (h *harness) awaitFailure(n *cluster.Node, cause string) {
	h.t.Helper()
	if err := h.awaitExit(n.ID()); err == nil || !strings.Contains(err.Error(), cause) {
		h.t.Fatalf("%s shut down with %v, want %q", n.ID(), err, cause)
	}
}

// killFollower kills a follower and returns its ID.
func (h *harness) killFollower() string {
	id := h.follower().ID()
	h.kill(id)
	return id
}

// Close and Kill must return even though some goroutines remain blocked on the disk.
func TestShutdownReturnsOnStalledDisk(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for name, end := range map[string]struct {
		with  func(*cluster.Node)
		cause string // the error that the watchdog reports meanwhile
	}{
		"close": {func(n *cluster.Node) { _ = n.Close() }, "disk stalled"},
		"kill":  {func(n *cluster.Node) { n.Kill() }, ""},
	} {
		runSimulated(t, name, func(t *testing.T) {
			h := startHarness(t, 3, func(c *cluster.Config) { c.WatchdogTimeout = 2 * time.Second })
			leader := h.leader()
			h.killFollower() // two followers could commit without the leader's disk
			defer h.disks[leader.ID()].stall()()
			ctx, cancel := context.WithTimeout(context.Background(), 500*time.Millisecond)
			defer cancel()
			if _, err := leader.Acquire(ctx, "unlucky", "alice", time.Minute); !errors.Is(err, sema.ErrOutcomeUnknown) {
				t.Fatalf("acquire on a stalled disk: got %v, want ErrOutcomeUnknown", err)
			}
			ended := make(chan struct{})
			go func() {
				defer close(ended)
				end.with(leader)
			}()
			select {
			case <-ended:
			case <-time.After(15 * time.Second):
				t.Fatalf("%s blocks on the stalled disk", name)
			}
			if err := leader.Err(); end.cause != "" && (err == nil || !strings.Contains(err.Error(), end.cause)) {
				t.Fatalf("got error %v, want the watchdog's", err)
			}
			delete(h.nodes, leader.ID())
		})
	}
}

// When a leader closes under load, every call must return, even if Raft never resolves its entry.
func TestCloseEndsPendingCalls(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, nil)
		leader := h.leader()
		acquire(t, leader, "busy", "alice", time.Minute)
		var wg sync.WaitGroup
		for w := range 32 {
			wg.Go(func() {
				for i := 0; ; i++ {
					_, err := leader.Acquire(context.Background(), []string{"busy", fmt.Sprint("own", w, i)}[i%2], "bob", time.Minute)
					if errors.Is(err, sema.ErrClosed) {
						return
					}
					if err != nil {
						time.Sleep(time.Millisecond) // lets virtual time advance
					}
				}
			})
		}
		time.Sleep(10 * syncLatency)
		h.close("n1")
		wg.Wait()
	})
}

func TestShutdownRightAfterOpenIsClean(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := newDiskHarness(t, 1, nil)
		for _, end := range []func(*cluster.Node) error{(*cluster.Node).Close, func(n *cluster.Node) error { n.Kill(); return nil }} {
			for range 10 {
				n := h.start("n1")
				if err := end(n); err != nil {
					t.Fatalf("close: %v", err)
				}
				delete(h.nodes, "n1")
				if err := n.Err(); err != nil {
					t.Fatalf("Err after an immediate shutdown: got %v, want nil", err)
				}
			}
		}
		synctest.Wait() // Logging is asynchronous.
		if strings.Contains(h.logs.String(), "[ERROR]") {
			t.Error("the node logged errors")
		}
	})
}

func TestCallsFailWithoutQuorum(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 3, nil)
		leader := h.leader()
		for id := range h.nodes {
			if id != leader.ID() {
				h.kill(id)
			}
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_, err := leader.Acquire(ctx, "a", "alice", time.Minute)
		if !errors.Is(err, sema.ErrOutcomeUnknown) && !errors.Is(err, sema.ErrNotLeader) {
			t.Fatalf("got %v, want ErrOutcomeUnknown or ErrNotLeader", err)
		}
		testutil.Eventually(t, "the leader steps down", func() error {
			_, err := leader.Backend().Get(context.Background(), sema.GetRequest{Name: "a"})
			if errors.Is(err, sema.ErrNotLeader) {
				return nil
			}
			return fmt.Errorf("got %v, want ErrNotLeader", err)
		})
	})
}
