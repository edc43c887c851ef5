package client_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
)

func TestOneWorkingEndpointIsEnough(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		node := serve(t, nil)
		var failed []string
		c := dialWith(t, client.Config{Endpoints: []string{refusingAddr(t), silentAddr(t), node.addr}, TryTimeout: 500 * time.Millisecond,
			Logger: onFailure(func(line string) {
				if !strings.Contains(line, node.addr) {
					failed = append(failed, line)
				}
			})})
		mustAcquire(t, c, "a")
		for range 20 {
			if _, err := c.Get(t.Context(), "a"); err != nil {
				t.Error(err)
			}
		}
		if len(failed) != 2 {
			t.Errorf("want one failed try for each dead endpoint, got:\n%s", strings.Join(failed, ""))
		}
	})
}

func TestFailoverFromHangingNode(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		hanging := serve(t, nil)
		node := serve(t, nil)
		c := dialWith(t, client.Config{Endpoints: []string{hanging.addr, node.addr}, TryTimeout: 400 * time.Millisecond})
		if _, err := c.Status(withTimeout(t, testutil.Timeout)); err != nil { // waits for the connection
			t.Error(err)
		}
		before := len(hanging.Requests())
		hanging.hang()
		mustAcquire(t, c, "a")
		for range 10 {
			if _, err := c.Get(t.Context(), "a"); err != nil {
				t.Error(err)
			}
		}
		if n := len(hanging.Requests()) - before; n != 1 {
			t.Errorf("the hanging node got %d requests, want 1", n)
		}
	})
}

// A hanging node must not use up the whole of a short deadline.
func TestTryLeavesTimeForAnotherNode(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		hanging := serve(t, nil)
		node := serve(t, nil)
		hanging.hang()
		c := dialWith(t, client.Config{Endpoints: []string{hanging.addr, node.addr}, TryTimeout: time.Hour})
		if _, err := c.Acquire(withTimeout(t, time.Second), "a", "me", timeout); err != nil {
			t.Error(err)
		}
	})
}

func TestRedirectIsFollowedAndRemembered(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		follower := serve(t, nil)
		leader := serve(t, nil)
		follower.follow(leader.addr, leader.addr)
		// A backoff would last up to an hour, so following the redirect must not back off.
		c := dialWith(t, client.Config{Endpoints: []string{follower.addr}, BackoffBase: time.Hour})
		mustAcquire(t, c, "a")
		for range 10 {
			if _, err := c.Get(withTimeout(t, testutil.Timeout), "a"); err != nil {
				t.Error(err)
			}
		}
		if n := len(follower.Requests()); n != 1 {
			t.Errorf("the follower got %d requests, want 1", n)
		}
		if retry := leader.acquires()[0].Retry; retry {
			t.Error("a redirected call was marked as a retry")
		}
	})
}

func TestFailoverFromRedirectedLeader(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		first := serve(t, nil)
		second := serve(t, nil)
		second.follow(first.addr, first.addr)
		c := dial(t, second.addr)
		mustAcquire(t, c, "a")
		second.Intercept(nil)
		first.kill()
		mustAcquire(t, c, "b") // falls back to the only endpoint, which is now the leader
	})
}

// Two nodes each report the other as the leader. The client backs off, but does not give up.
func TestCircularRedirectsBackOff(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		one := serve(t, nil)
		two := serve(t, nil)
		one.follow(two.addr, two.addr)
		two.follow(one.addr, one.addr)
		c := dialWith(t, client.Config{Endpoints: []string{one.addr, two.addr}, BackoffBase: 50 * time.Millisecond})
		_, err := c.Acquire(withTimeout(t, 500*time.Millisecond), "a", "me", timeout)
		if !errors.Is(err, sema.ErrNoLeader) {
			t.Errorf("got %v", err)
		}
		if n := len(one.Requests()) + len(two.Requests()); n > 100 {
			t.Errorf("got %d requests in 500 ms, want at most 100", n)
		}
		two.Intercept(nil)
		mustAcquire(t, c, "a")
	})
}

// A forwarding node reports the leader's address, and the client then calls the leader directly.
func TestClientSwitchesFromFollowerToLeader(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		follower := serve(t, newPeers(t))
		leader := serve(t, nil)
		follower.follow(leader.addr, leader.addr)
		c := dial(t, follower.addr)
		mustAcquire(t, c, "a")
		synctest.Wait() // for the connection to the leader
		for range 10 {
			if _, err := c.Get(t.Context(), "a"); err != nil {
				t.Fatal(err)
			}
		}
		if n := len(follower.Requests()); n != 1 {
			t.Errorf("the follower got %d requests, want only the first", n)
		}

		leader.kill()
		follower.Intercept(nil)
		mustAcquire(t, c, "b") // falls back to the follower
	})
}

// The client knows the leader but cannot reach it. Calls keep going through the follower, and never
// wait for a connection to the leader.
func TestClientStaysWithFollowerIfLeaderIsUnreachable(t *testing.T) {
	for what, unreachable := range map[string]func(testing.TB) string{
		"refused": refusingAddr,
		"silent":  silentAddr,
		"invalid": func(testing.TB) string { return "leader.invalid" },
	} {
		t.Run(what, virtual(func(t *testing.T) {
			follower := serve(t, newPeers(t))
			leader := serve(t, nil)
			follower.follow(leader.addr, unreachable(t))
			// A backoff would last up to an hour, so no try may fail.
			c := dialWith(t, client.Config{Endpoints: []string{follower.addr}, BackoffBase: time.Hour})
			mustAcquire(t, c, "a")
			for range 20 {
				if _, err := c.Get(withTimeout(t, 10*time.Second), "a"); err != nil {
					t.Fatal(err)
				}
			}
			if got, want := len(follower.Requests()), len(leader.Requests()); got != want {
				t.Errorf("the follower got %d requests but forwarded %d", got, want)
			}
		}))
	}
}

// A node that does not forward calls redirects to an unreachable leader, while another endpoint can
// respond.
func TestFailedRedirectIsNotFollowedAgain(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		redirecting := serve(t, nil)
		node := serve(t, nil)
		unreachable := silentAddr(t)
		redirecting.follow(unreachable, unreachable)
		followed := 0
		c := dialWith(t, client.Config{Endpoints: []string{redirecting.addr, node.addr}, TryTimeout: 400 * time.Millisecond, BackoffMax: 30 * time.Millisecond,
			Logger: onFailure(func(line string) {
				if strings.Contains(line, "endpoint="+unreachable) {
					followed++
				}
			})})
		mustAcquire(t, c, "a")
		node.failNext(sema.ErrClosed, sema.ErrClosed, sema.ErrClosed) // sends the client back to the other node three times
		if _, err := c.Get(withTimeout(t, testutil.Timeout), "a"); err != nil {
			t.Error(err)
		}
		if n := len(redirecting.Requests()); n < 3 {
			t.Errorf("the redirecting node got %d requests, want at least 3 for a meaningful test", n)
		}
		if followed != 1 {
			t.Errorf("followed the redirect %d times, want 1", followed)
		}
	})
}

func TestOverloadIsRetriedOnSameNode(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		node := serve(t, nil)
		other := serve(t, nil)
		node.failNext(sema.ErrOverloaded, sema.ErrOverloaded, sema.ErrOverloaded)
		c := dial(t, node.addr, other.addr)
		mustAcquire(t, c, "a")
		requests := node.acquires()
		if len(requests) != 4 {
			t.Errorf("got %d requests, want 4", len(requests))
		}
		for _, req := range requests {
			if req.Attempt != requests[0].Attempt || req.Retry {
				t.Errorf("got %+v after %+v, want the same attempt without Retry", req, requests[0])
			}
		}
		if n := len(other.Requests()); n != 0 {
			t.Errorf("the other node got %d requests, want 0", n)
		}
	})
}

func TestOverloadRetriesBackOff(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		node := serve(t, nil)
		node.Intercept(func(_ context.Context, _ any, _ func() error) error { return sema.ErrOverloaded })
		c := dialWith(t, client.Config{Endpoints: []string{node.addr}, BackoffBase: 50 * time.Millisecond})
		_, err := c.Acquire(withTimeout(t, 600*time.Millisecond), "a", "me", timeout)
		if !errors.Is(err, sema.ErrNoLeader) {
			t.Errorf("got %v", err)
		}
		if n := len(node.Requests()); n > 40 {
			t.Errorf("got %d requests in 600 ms, want at most 40", n)
		}
	})
}

func TestFailoverFromStoppingNode(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		stopping := serve(t, nil)
		node := serve(t, nil)
		stopping.Intercept(func(_ context.Context, _ any, _ func() error) error { return sema.ErrClosed })
		c := dial(t, stopping.addr, node.addr)
		mustAcquire(t, c, "a")
		mustAcquire(t, c, "b")
		if n := len(stopping.Requests()); n != 1 {
			t.Errorf("the stopping node got %d requests, want 1", n)
		}
	})
}

// The leader restarts at its old address, which the client is avoiding after the failure.
func TestAvoidedAddressIsUsedAgain(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		follower := serve(t, nil)
		leader := serve(t, nil)
		follower.follow(leader.addr, leader.addr)
		c := dial(t, follower.addr)
		mustAcquire(t, c, "a")
		leader.kill()
		if _, err := c.Get(withTimeout(t, 300*time.Millisecond), "a"); !errors.Is(err, sema.ErrNoLeader) {
			t.Errorf("without a leader: %v", err)
		}
		back := serveAt(t, leader.addr, nil)
		start := time.Now()
		mustAcquire(t, c, "b")
		if took := time.Since(start); took > 5*time.Second {
			t.Errorf("reconnected after %v, want at most 5s", took)
		}
		if len(back.Requests()) == 0 {
			t.Error("the restarted leader got no request")
		}
	})
}
