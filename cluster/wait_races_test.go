package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// The leader removes the waiters of disconnected clients and revokes their grants, but never a grant
// that the client received. These tests cover late, duplicate and concurrent calls.

func shortLinger(c *cluster.Config) { c.WaiterLinger = 200 * time.Millisecond }

// requestOf returns an acquire request with the given client ID and sequence number.
func requestOf(name string, client, seq uint64, retry bool) wire.AcquireRequest {
	return wire.AcquireRequest{Name: name, Owner: "owner", Timeout: time.Minute, Retry: retry,
		Attempt: sema.Attempt{Client: sema.ClientID{1, byte(client), byte(client >> 8)}, Seq: seq, LowestOpen: seq}}
}

// awaitNoWaiters waits until the leader no longer tracks any waiter.
func awaitNoWaiters(t *testing.T, n *cluster.Node) {
	t.Helper()
	testutil.Eventually(t, "the leader tracks no waiters", func() error {
		if known := n.Waiters(); known != 0 {
			return fmt.Errorf("got %d", known)
		}
		return nil
	})
}

func wantHeld(t *testing.T, n *cluster.Node, name string, token uint64) {
	t.Helper()
	if info, err := n.Get(t.Context(), name); err != nil || info.Token != token {
		t.Errorf("%s was granted with token %d, but is now %+v, %v", name, token, info, err)
	}
}

func canceledContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

// A duplicate of a wait arrives on a closed connection after the original was granted.
func TestLateDuplicateDoesNotRevokeGrant(t *testing.T) {
	t.Parallel()
	forWaitMethods(t, func(t *testing.T, wait waitMethod) {
		n := startHarness(t, 1, shortLinger).leader()
		for i := range uint64(50) {
			name := fmt.Sprint("a", i)
			info, err := wait(n)(t.Context(), requestOf(name, i, 1, false), nil)
			if err != nil || info.Status != sema.Acquired {
				t.Fatalf("%+v, %v", info, err)
			}
			ctx := canceledContext()
			cancel := context.CancelFunc(func() {})
			if i%2 == 1 { // The duplicate may commit before the leader notices the disconnect.
				ctx, cancel = context.WithTimeout(t.Context(), time.Duration(i)*20*time.Microsecond)
			}
			_, _ = wait(n)(ctx, requestOf(name, i, 1, true), nil)
			cancel()
			defer wantHeld(t, n, name, info.Token)
		}
		awaitNoWaiters(t, n)
	})
}

// A duplicate of a wait arrives on a closed connection while the original is being committed. If the
// original returns a grant, the lock must stay held.
func TestConcurrentDuplicateDoesNotRevokeGrant(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	forWaitMethods(t, func(t *testing.T, wait waitMethod) {
		n := startHarness(t, 1, shortLinger).leader()
		for i := range uint64(120) {
			name := fmt.Sprint("a", i)
			granted := make(chan uint64, 1)
			go func() {
				info, err := wait(n)(t.Context(), requestOf(name, i, 1, false), nil)
				if err != nil {
					info.Token = 0
				}
				granted <- info.Token
			}()
			time.Sleep(time.Duration(i%6) * syncLatency / 4)
			_, _ = wait(n)(canceledContext(), requestOf(name, i, 1, true), nil)
			if token := <-granted; token != 0 {
				defer wantHeld(t, n, name, token)
			}
		}
		awaitNoWaiters(t, n)
	})
}

// A client abandons a wait and sends a non-waiting acquire with the same attempt. If that returns a
// grant, the cleanup of the wait must not revoke it.
func TestAbandonedWaitDoesNotRevokeAcquire(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	forWaitMethods(t, func(t *testing.T, wait waitMethod) {
		n := startHarness(t, 1, shortLinger).leader()
		granted := 0
		for i := range uint64(200) {
			name := fmt.Sprint("a", i)
			ctx, cancel := context.WithCancel(t.Context())
			if i%4 == 0 {
				cancel() // before the wait reaches the log
			}
			ended := make(chan struct{})
			go func() {
				defer close(ended)
				_, _ = wait(n)(ctx, requestOf(name, i, 1, false), nil)
			}()
			go cancel()
			info, err := n.Backend().Acquire(t.Context(), requestOf(name, i, 1, i%2 == 0))
			<-ended
			if err == nil && info.Status == sema.Acquired {
				granted++
				defer wantHeld(t, n, name, info.Token)
			}
		}
		awaitNoWaiters(t, n)
		if granted < 100 {
			t.Errorf("%d of 200 acquires were granted, want at least 100", granted)
		}
	})
}

// The connection breaks while the grant is being committed. If the client does not return, the leader
// must release the lock.
func TestUndeliveredGrantIsRevoked(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	forWaitMethods(t, func(t *testing.T, wait waitMethod) {
		n := startHarness(t, 1, shortLinger).leader()
		lost := map[string]bool{}
		for i := range uint64(100) {
			name := fmt.Sprint("a", i)
			held := acquire(t, n, name, "holder", time.Minute)
			ctx, cancel := context.WithCancel(t.Context())
			ended := make(chan error, 1)
			go func() {
				_, err := wait(n)(ctx, requestOf(name, i, 1, false), nil)
				ended <- err
			}()
			testutil.Until(t, "the waiter is queued", func() bool { return len(queueOf(t, n, name)) > 0 })
			go func() {
				_, _ = n.Backend().Release(context.Background(), wire.ReleaseRequest{Name: name, Token: held.Token})
			}()
			time.Sleep(time.Duration(i%4) * syncLatency / 2) // before, during or after the commit
			cancel()
			if err := <-ended; err != nil {
				lost[name] = true
			}
		}
		awaitNoWaiters(t, n)
		for name := range lost {
			if info, err := n.Get(t.Context(), name); !errors.Is(err, sema.ErrNotFound) {
				t.Errorf("%s, whose grant was not delivered: got %+v, %v, want ErrNotFound", name, info, err)
			}
		}
		if len(lost) == 0 {
			t.Error("no grant was lost, so the test checked nothing")
		}
	})
}

// A client makes unusual calls with the attempt of a queued waiter. The waiter must still be removed
// when the client leaves.
func TestNoWaiterIsOrphaned(t *testing.T) {
	t.Parallel()
	for name, misbehave := range map[string]func(t *testing.T, n *cluster.Node, wait waitMethod, leave func(), ended chan error){
		"same attempt for another name": func(t *testing.T, n *cluster.Node, wait waitMethod, leave func(), ended chan error) {
			req := requestOf("b", 0, 1, false)
			req.Attempt.Client = sema.ClientID{1}
			if _, err := wait(n)(t.Context(), req, nil); !errors.Is(err, sema.ErrInvalid) {
				t.Errorf("got %v, want ErrInvalid", err)
			}
			if queue := queueOf(t, n, "a"); !slices.Equal(queue, []string{"odd"}) {
				t.Errorf("got queue %v, want the original waiter", queue)
			}
			leave()
			<-ended
		},
		"retry of an acknowledged attempt": func(t *testing.T, n *cluster.Node, wait waitMethod, leave func(), ended chan error) {
			req := requestOf("c", 0, 2, false)
			req.Attempt.Client = sema.ClientID{1}
			if _, err := n.Backend().Acquire(t.Context(), req); err != nil {
				t.Error(err)
			}
			again := requestOf("a", 0, 1, true)
			again.Attempt.Client = sema.ClientID{1}
			if _, err := wait(n)(t.Context(), again, nil); !errors.Is(err, sema.ErrAttemptFinished) {
				t.Errorf("retry: got %v, want ErrAttemptFinished", err)
			}
			<-ended // the later attempt acknowledged this one, which ends its wait
		},
		"canceled non-waiting retry": func(t *testing.T, n *cluster.Node, wait waitMethod, leave func(), ended chan error) {
			leave()
			<-ended
			again := requestOf("a", 0, 1, true)
			again.Attempt.Client = sema.ClientID{1}
			_, _ = n.Backend().Acquire(canceledContext(), again)
		},
		"non-waiting retry": func(t *testing.T, n *cluster.Node, wait waitMethod, leave func(), ended chan error) {
			leave()
			<-ended
			again := requestOf("a", 0, 1, true)
			again.Attempt.Client = sema.ClientID{1}
			if info, err := n.Backend().Acquire(t.Context(), again); err != nil || info.Status != sema.OwnedBySomeoneElse || info.Waiting != 0 {
				t.Errorf("%+v, %v", info, err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			forWaitMethods(t, func(t *testing.T, wait waitMethod) {
				n := startHarness(t, 1, shortLinger).leader()
				acquire(t, n, "a", "holder", time.Minute)
				ctx, leave := context.WithCancel(t.Context())
				defer leave()
				misbehave(t, n, wait, leave, wait.enqueue(ctx, t, n, "a", "odd", 1, false))
				testutil.Eventually(t, "the queue is empty", func() error {
					if queue := queueOf(t, n, "a"); len(queue) != 0 {
						return fmt.Errorf("the queue is %v", queue)
					}
					return nil
				})
				awaitNoWaiters(t, n)
			})
		})
	}
}

func TestPanicInCallbackRemovesWaiter(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := startHarness(t, 1, shortLinger).leader()
		acquire(t, n, "a", "holder", time.Minute)
		func() {
			defer func() { _ = recover() }()
			_, _ = n.AcquireWait(t.Context(), "a", "me", time.Minute, func(sema.Place) { panic("oh") })
		}()
		testutil.Eventually(t, "the queue is empty", func() error {
			if queue := queueOf(t, n, "a"); len(queue) != 0 {
				return fmt.Errorf("the queue is %v", queue)
			}
			return nil
		})
		awaitNoWaiters(t, n)
	})
}

// Closing an in-process client has the same effect on its waits as closing a connection.
func TestClosingLocalClientEndsItsWaits(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := startHarness(t, 1, shortLinger).leader()
		acquire(t, n, "a", "holder", time.Minute)
		c := localClient(t, n)
		ended := make(chan error, 1)
		go func() {
			_, err := c.Lock(context.Background(), "a", client.LockOptions{})
			ended <- err
		}()
		testutil.Until(t, "the waiter is queued", func() bool { return len(queueOf(t, n, "a")) != 0 })
		if err := c.Close(); err != nil {
			t.Error(err)
		}
		if err := <-ended; !errors.Is(err, sema.ErrClosed) {
			t.Errorf("wait: got %v, want ErrClosed", err)
		}
		awaitNoWaiters(t, n)
		if queue := queueOf(t, n, "a"); len(queue) != 0 {
			t.Errorf("the queue is %v", queue)
		}
	})
}

// A client undoes its wait on another connection, while the node still has the first. The wait must end at once.
func TestUndoEndsAConnectedWait(t *testing.T) {
	forWaitMethods(t, func(t *testing.T, wait waitMethod) {
		n := startHarness(t, 1, nil).leader()
		acquire(t, n, "a", "holder", time.Hour)
		req := requestOf("a", 1, 1, false)
		ended := make(chan error, 1)
		go func() {
			_, err := wait(n)(t.Context(), req, nil)
			ended <- err
		}()
		awaitQueueLength(t, n, "a", 1)

		_, _ = n.Backend().Release(t.Context(), wire.ReleaseRequest{Name: "a", Attempt: req.Attempt})
		awaitQueueLength(t, n, "a", 0)
		err := testutil.Receive(t, "the end of the wait", ended)
		if !errors.Is(err, sema.ErrAttemptFinished) {
			t.Errorf("got %v, want ErrAttemptFinished", err)
		}
		awaitNoWaiters(t, n)
	})
}

// No waiter renews its lock. Each gets it when the TTL of its predecessor ends, without a further request.
func TestNextHolderExpiresAfterAHandoff(t *testing.T) {
	forWaitMethods(t, func(t *testing.T, wait waitMethod) {
		n := startHarness(t, 1, nil).leader()
		acquire(t, n, "a", "holder", time.Hour)
		const waiters, ttl = 3, 2 * time.Second
		granted := make(chan error, waiters)
		for i := range waiters {
			req := requestOf("a", uint64(i), 1, false)
			req.Timeout = ttl
			go func() {
				_, err := wait(n)(t.Context(), req, nil)
				granted <- err
			}()
			awaitQueueLength(t, n, "a", i+1)
		}

		testutil.Must(t, n.Release(t.Context(), "a"))
		released := time.Now()
		for i := range time.Duration(waiters) {
			testutil.Must(t, testutil.Receive(t, "the next grant", granted))
			delay := time.Since(released) - i*ttl
			if delay < -time.Millisecond || delay > ttl/4 {
				t.Errorf("waiter %d got the lock %v after the end of its predecessor's TTL", i, delay)
			}
		}
	})
}

func awaitQueueLength(t *testing.T, n *cluster.Node, name string, want int) {
	t.Helper()
	testutil.Until(t, fmt.Sprintf("%s has %d waiters", name, want), func() bool {
		info, err := n.Get(t.Context(), name)
		return err == nil && info.Waiting == want
	})
}
