package client_test

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/transport"
)

// watcher runs a loop over Watch, and lets the test receive its changes one at a time.
type watcher struct {
	t        *testing.T
	view     client.View
	steps    chan step
	restarts int
}

type step struct {
	sema.Change
	err error
}

func startWatch(ctx context.Context, t *testing.T, c *client.Client, prefix string) *watcher {
	f := &watcher{t: t, steps: make(chan step)}
	go func() {
		defer close(f.steps)
		for change, err := range c.Watch(ctx, prefix) {
			f.steps <- step{change, err}
		}
	}()
	t.Cleanup(func() {
		for range f.steps { // wait for the loop to exit
		}
	})
	return f
}

// next returns the next change that leaves the view up to date.
func (f *watcher) next() sema.Change {
	f.t.Helper()
	for s := range f.steps {
		if s.err != nil {
			f.t.Fatalf("the watch ended: %v", s.err)
		}
		if s.Restart {
			f.restarts++
		}
		if f.view.Apply(s.Change) {
			return s.Change
		}
	}
	f.t.Fatal("the watch ended without an error")
	return sema.Change{}
}

// until receives changes until name has the given numbers of holders and waiters.
func (f *watcher) until(name string, holding, waiting int) sema.Semaphore {
	f.t.Helper()
	for {
		if s := f.view.Get(name); s.Holding == holding && s.Waiting == waiting {
			return s
		}
		f.next()
	}
}

// end returns the error that ended the loop.
func (f *watcher) end() error {
	f.t.Helper()
	var err error
	for s := range f.steps {
		err = s.err
	}
	if err == nil {
		f.t.Error("the watch ended without an error")
	}
	return err
}

func TestWatchYieldsStateThenChanges(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		node := serve(t, nil)
		c := dial(t, node.addr)
		other := dial(t, node.addr)
		token := mustAcquire(t, c, "job/a").Token
		mustAcquire(t, c, "else")
		f := startWatch(withTimeout(t, time.Hour), t, c, "job/")
		if first := f.next(); !first.Synced || len(first.Semaphores) != 1 || first.Semaphores[0].Holders[0].Token != token {
			t.Errorf("first change = %+v, want the full state", first)
		}
		waited := make(chan error, 1)
		go func() {
			_, err := other.AcquireWait(withTimeout(t, time.Hour), "job/a", "second", timeout, nil)
			waited <- err
		}()
		if s := f.until("job/a", 1, 1); s.Line[0].Owner != "second" {
			t.Errorf("queue = %+v, want the second client", s.Line)
		}
		if err := c.Release(t.Context(), "job/a"); err != nil {
			t.Error(err)
		}
		s := f.until("job/a", 1, 0)
		if err := <-waited; err != nil || s.Holders[0].Owner != "second" {
			t.Errorf("holders = %+v, error = %v; want the second client", s.Holders, err)
		}
		if _, err := c.ForceRelease(t.Context(), "job/a", s.Holders[0].Token); err != nil {
			t.Error(err)
		}
		last := f.next()
		if len(last.Ended) != 1 || !last.Ended[0].Forced || last.Ended[0].Owner != "second" {
			t.Errorf("change after a forced release = %+v", last)
		}
		if all := slices.Collect(f.view.All()); len(all) != 0 {
			t.Errorf("final view = %+v, want it empty", all)
		}
	})
}

// After a restart, the view no longer has locks that were released while the watch was disconnected.
func TestWatchRestartDiscardsOldState(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		node := serve(t, nil)
		c := dial(t, node.addr)
		mustAcquire(t, c, "a")
		f := startWatch(withTimeout(t, time.Hour), t, c, "")
		f.next()
		node.kill()
		again := serveAt(t, node.addr, nil) // with empty state
		mustAcquire(t, c, "b")
		f.until("b", 1, 0)
		if f.view.Get("a").Holding != 0 || f.restarts != 1 {
			t.Errorf("after %d restarts the view has stale state: %+v", f.restarts, f.view.Get("a"))
		}
		mustAcquire(t, c, "c")
		f.until("c", 1, 0)
		again.RestartWatches()
		if change := f.next(); !change.Restart || len(change.Semaphores) != 2 {
			t.Errorf("change after a restart = %+v, want the full state", change)
		}
	})
}

// vanishingConn drops all writes once its machine has vanished.
type vanishingConn struct {
	net.Conn
	vanished *atomic.Bool
}

func (w vanishingConn) Write(b []byte) (int, error) {
	if w.vanished.Load() {
		return len(b), nil
	}
	return w.Conn.Write(b)
}

func TestWatchFailsOverToAnotherNode(t *testing.T) {
	for what, fail := range map[string]func(m *testNode, vanished *atomic.Bool){
		"node crashes":     func(m *testNode, _ *atomic.Bool) { m.kill() },
		"machine vanishes": func(_ *testNode, vanished *atomic.Bool) { vanished.Store(true) },
	} {
		t.Run(what, virtual(func(t *testing.T) {
			nodes := map[string]*testNode{}
			vanished := map[string]*atomic.Bool{}
			var endpoints []string
			for range 3 {
				node := serve(t, nil)
				mustAcquire(t, dial(t, node.addr), "at "+node.addr)
				nodes[node.addr] = node
				vanished[node.addr] = new(atomic.Bool)
				endpoints = append(endpoints, node.addr)
			}
			c := dialWith(t, client.Config{Endpoints: endpoints, DialOptions: []grpc.DialOption{
				grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
					if vanished[addr].Load() {
						<-ctx.Done()
						return nil, ctx.Err()
					}
					conn, err := dialNode(ctx, addr)
					return vanishingConn{conn, vanished[addr]}, err
				})}})
			f := startWatch(withTimeout(t, time.Hour), t, c, "")
			at := strings.TrimPrefix(f.next().Semaphores[0].Name, "at ")
			time.Sleep(time.Minute)
			if f.restarts != 0 {
				t.Errorf("got %d restarts on an idle node, want 0", f.restarts)
			}
			began := time.Now()
			fail(nodes[at], vanished[at])
			if now := f.next().Semaphores[0].Name; now == "at "+at || f.restarts != 1 || time.Since(began) > 3*time.Second {
				t.Errorf("resumed %s after %v, with %d restarts", now, time.Since(began), f.restarts)
			}
		}))
	}
}

func TestWatchSkipsHangingNode(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		hanging := serve(t, nil)
		node := serve(t, nil)
		received := hanging.hang()
		for len(received) == 0 { // the client picks the first node at random
			c := dialWith(t, client.Config{Endpoints: []string{hanging.addr, node.addr}})
			startWatch(withTimeout(t, time.Minute), t, c, "").next()
		}
	})
}

// A watch uses a follower if one is available.
func TestWatchPrefersFollowers(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		leader := serve(t, nil)
		follower := serve(t, nil)
		for range 10 {
			c := dial(t, leader.addr, follower.addr)
			mustAcquire(t, c, "a")
			if err := c.Release(t.Context(), "a"); err != nil {
				t.Fatal(err)
			}
			startWatch(withTimeout(t, time.Minute), t, c, "").next()
		}
		if n := leader.Watching(); n != 0 {
			t.Errorf("%d of 10 watches use the leader, want 0", n)
		}
		follower.kill()
		c := dial(t, leader.addr, follower.addr)
		startWatch(withTimeout(t, time.Minute), t, c, "").next() // falls back to the leader
	})
}

func TestWatchFinalErrors(t *testing.T) {
	denied := &sema.DeniedError{Identity: "ci", Right: "read", Name: "a"}
	for what, tc := range map[string]struct {
		prefix  string
		nodeErr error
		want    error
	}{
		"invalid prefix":    {"\n", nil, sema.ErrInvalid},
		"permission denied": {"a", denied, sema.ErrDenied},
		"unauthenticated":   {"a", sema.ErrUnauthenticated, sema.ErrUnauthenticated},
		"too many watches":  {"a", &sema.LimitError{Of: "watches", Most: 3}, sema.ErrLimit},
	} {
		t.Run(what, virtual(func(t *testing.T) {
			node := serve(t, nil)
			if tc.nodeErr == sema.ErrUnauthenticated { // only a repeated rejection is final
				node.Intercept(func(context.Context, any, func() error) error { return tc.nodeErr })
			} else if tc.nodeErr != nil {
				node.failNext(tc.nodeErr)
			}
			if err := startWatch(withTimeout(t, time.Minute), t, dial(t, node.addr), tc.prefix).end(); !errors.Is(err, tc.want) {
				t.Errorf("got %v, want %v", err, tc.want)
			}
		}))
	}
	t.Run("context expires", virtual(func(t *testing.T) {
		f := startWatch(withTimeout(t, time.Minute), t, dial(t, serve(t, nil).addr), "")
		f.next()
		if err := f.end(); !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, sema.ErrNoLeader) {
			t.Errorf("got %v", err)
		}
	}))
	t.Run("no node responds", virtual(func(t *testing.T) {
		err := startWatch(withTimeout(t, time.Second), t, dial(t, refusingAddr(t)), "").end()
		if !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, sema.ErrNoLeader) || !strings.Contains(err.Error(), "refused") {
			t.Errorf("got %v", err)
		}
	}))
	t.Run("the client is closed", virtual(func(t *testing.T) {
		c := dial(t, serve(t, nil).addr)
		f := startWatch(withTimeout(t, time.Minute), t, c, "")
		f.next()
		go c.Close()
		if err := f.end(); !errors.Is(err, sema.ErrClosed) {
			t.Errorf("got %v", err)
		}
	}))
}

// A rate limit does not end a watch that has already been established once.
func TestWatchWaitsForARateLimit(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		node := serve(t, nil)
		f := startWatch(withTimeout(t, time.Hour), t, dial(t, node.addr), "")
		f.next()
		node.kill()
		again := serveAt(t, node.addr, nil)
		again.failNext(&sema.LimitError{Of: "requests", Most: 10, RetryAfter: time.Second})
		f.next()
	})
}

// The retries of a watch that begins in an outage can exceed a rate limit.
func TestWatchWaitsForARateLimitInAnOutage(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		node := serve(t, nil)
		node.failNext(&sema.NotLeaderError{}, &sema.LimitError{Of: "requests", Most: 10, RetryAfter: time.Second})
		startWatch(withTimeout(t, time.Minute), t, dial(t, node.addr), "").next()
	})
}

// A node at capacity is retried, because it or another node may have capacity later.
func TestWatchRetriesFullNode(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		node := serve(t, nil)
		node.failNext(&sema.FullError{Of: "watches"})
		startWatch(withTimeout(t, time.Minute), t, dial(t, node.addr), "").next()
	})
}

func TestBreakCancelsWatch(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		node := serve(t, nil)
		local := transport.NewLocal(transport.ServerConfig{NodeID: "n1", Backend: node})
		t.Cleanup(local.Stop)
		inProcess := client.NewLocal(local, nil)
		defer inProcess.Close()
		for _, c := range []*client.Client{dial(t, node.addr), inProcess} {
			for change, err := range c.Watch(t.Context(), "") {
				if err != nil || !change.Synced {
					t.Errorf("got %+v, %v", change, err)
				}
				break
			}
		}
		synctest.Wait()
		if n := node.Watching(); n != 0 {
			t.Errorf("%d watches are still active, want 0", n)
		}
	})
}

func TestLocalWatchEndsWhenNodeStops(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		local := transport.NewLocal(transport.ServerConfig{NodeID: "n1", Backend: new(fakenode.Node)})
		c := client.NewLocal(local, nil)
		defer c.Close()
		f := startWatch(withTimeout(t, time.Minute), t, c, "")
		f.next()
		local.Stop()
		if err := f.end(); !errors.Is(err, sema.ErrClosed) {
			t.Errorf("got %v", err)
		}
	})
}

// The backoff is reset after a stable watch, however long the previous outage was.
func TestWatchResetsBackoffAfterSuccess(t *testing.T) {
	testutil.Slow(t)
	runVirtual(t, func(t *testing.T) {
		addr := refusingAddr(t)
		f := startWatch(withTimeout(t, time.Hour), t, dialWith(t, client.Config{Endpoints: []string{addr}, BackoffMax: 5 * time.Minute}), "")
		time.Sleep(10 * time.Minute)
		node := serveAt(t, addr, nil)
		f.next()
		time.Sleep(6 * time.Minute)
		node.kill()
		serveAt(t, addr, nil)
		began := time.Now()
		if f.next(); time.Since(began) > 5*time.Second {
			t.Errorf("resumed after %v, want at most 5s", time.Since(began))
		}
	})
}
