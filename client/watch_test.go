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
	"github.com/semanode/sema/internal/fakenode"
	"github.com/semanode/sema/transport"
)

// watcher runs a loop over Watch, and lets the test receive its changes one at a time.
type follower struct {
	t        *testing.T
	view     client.View
	steps    chan step
	restarts int
}

type step struct {
	sema.Change
	err error
}

func follow(ctx context.Context, t *testing.T, c *client.Client, prefix string) *follower {
	f := &follower{t: t, steps: make(chan step)}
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
func (f *follower) next() sema.Change {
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
func (f *follower) until(name string, holding, waiting int) sema.Semaphore {
	f.t.Helper()
	for {
		if s := f.view.Get(name); s.Holding == holding && s.Waiting == waiting {
			return s
		}
		f.next()
	}
}

// end returns the error that ended the loop.
func (f *follower) end() error {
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

func TestWatchTellsWhatThereIsAndWhatChanges(t *testing.T) {
	virtual(func(t *testing.T) {
		node := serve(t, nil)
		c, other := dial(t, node.addr), dial(t, node.addr)
		token := mustAcquire(t, c, "job/a").Token
		mustAcquire(t, c, "else")
		f := follow(within(t, time.Hour), t, c, "job/")
		if first := f.next(); !first.Synced || len(first.Semaphores) != 1 || first.Semaphores[0].Holders[0].Token != token {
			t.Errorf("at first it told %+v", first)
		}
		waited := make(chan error, 1)
		go func() {
			_, err := other.AcquireWait(within(t, time.Hour), "job/a", "second", timeout, nil)
			waited <- err
		}()
		if s := f.until("job/a", 1, 1); s.Line[0].Owner != "second" {
			t.Errorf("in line is %+v", s.Line)
		}
		if err := c.Release(t.Context(), "job/a"); err != nil {
			t.Error(err)
		}
		s := f.until("job/a", 1, 0)
		if err := <-waited; err != nil || s.Holders[0].Owner != "second" {
			t.Errorf("then %+v held it, %v", s.Holders, err)
		}
		if _, err := c.ForceRelease(t.Context(), "job/a", s.Holders[0].Token); err != nil {
			t.Error(err)
		}
		last := f.next()
		if len(last.Ended) != 1 || !last.Ended[0].Forced || last.Ended[0].Owner != "second" {
			t.Errorf("of a forced release it told %+v", last)
		}
		if all := slices.Collect(f.view.All()); len(all) != 0 {
			t.Errorf("in the end there are %+v", all)
		}
	})(t)
}

// After a restart, the view no longer has locks that were released while the watch was disconnected.
func TestWatchStartsOver(t *testing.T) {
	virtual(func(t *testing.T) {
		node := serve(t, nil)
		c := dial(t, node.addr)
		mustAcquire(t, c, "a")
		f := follow(within(t, time.Hour), t, c, "")
		f.next()
		node.kill()
		again := serveAt(t, node.addr, nil) // with empty state
		mustAcquire(t, c, "b")
		f.until("b", 1, 0)
		if f.view.Get("a").Holding != 0 || f.restarts != 1 {
			t.Errorf("after %d restarts it believes of what is gone: %+v", f.restarts, f.view.Get("a"))
		}
		mustAcquire(t, c, "c")
		f.until("c", 1, 0)
		again.RestartWatches()
		if change := f.next(); !change.Restart || len(change.Semaphores) != 2 {
			t.Errorf("as the node starts over, it told %+v", change)
		}
	})(t)
}

// vanishingConn drops all writes once its machine has vanished.
type wire struct {
	net.Conn
	vanished *atomic.Bool
}

func (w wire) Write(b []byte) (int, error) {
	if w.vanished.Load() {
		return len(b), nil
	}
	return w.Conn.Write(b)
}

func TestWatchGoesOnAtAnotherNode(t *testing.T) {
	for what, fail := range map[string]func(m *member, vanished *atomic.Bool){
		"the node fails":       func(m *member, _ *atomic.Bool) { m.kill() },
		"its machine vanishes": func(_ *member, vanished *atomic.Bool) { vanished.Store(true) },
	} {
		t.Run(what, virtual(func(t *testing.T) {
			nodes := map[string]*member{}
			vanished := map[string]*atomic.Bool{}
			var endpoints []string
			for range 3 {
				node := serve(t, nil)
				mustAcquire(t, dial(t, node.addr), "at "+node.addr)
				nodes[node.addr], vanished[node.addr] = node, new(atomic.Bool)
				endpoints = append(endpoints, node.addr)
			}
			c := dialWith(t, client.Config{Endpoints: endpoints, DialOptions: []grpc.DialOption{
				grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
					if vanished[addr].Load() {
						<-ctx.Done()
						return nil, ctx.Err()
					}
					conn, err := dialMember(ctx, addr)
					return wire{conn, vanished[addr]}, err
				})}})
			f := follow(within(t, time.Hour), t, c, "")
			at := strings.TrimPrefix(f.next().Semaphores[0].Name, "at ")
			time.Sleep(time.Minute)
			if f.restarts != 0 {
				t.Errorf("a node at which nothing happened was left %d times", f.restarts)
			}
			began := time.Now()
			fail(nodes[at], vanished[at])
			if now := f.next().Semaphores[0].Name; now == "at "+at || f.restarts != 1 || time.Since(began) > 3*time.Second {
				t.Errorf("it went on %s after %v, with %d restarts", now, time.Since(began), f.restarts)
			}
		}))
	}
}

func TestWatchLeavesAHangingNode(t *testing.T) {
	virtual(func(t *testing.T) {
		hanging, node := serve(t, nil), serve(t, nil)
		asked := hanging.hang()
		for len(asked) == 0 { // the client picks the first node at random
			c := dialWith(t, client.Config{Endpoints: []string{hanging.addr, node.addr}})
			follow(within(t, time.Minute), t, c, "").next()
		}
	})(t)
}

// A watch uses a follower if one is available.
func TestWatchSparesTheLeader(t *testing.T) {
	virtual(func(t *testing.T) {
		leader, follower := serve(t, nil), serve(t, nil)
		for range 10 {
			c := dial(t, leader.addr, follower.addr)
			mustAcquire(t, c, "a")
			if err := c.Release(t.Context(), "a"); err != nil {
				t.Fatal(err)
			}
			follow(within(t, time.Minute), t, c, "").next()
		}
		if n := leader.Watching(); n != 0 {
			t.Errorf("%d of 10 watch at the leader", n)
		}
		follower.kill()
		c := dial(t, leader.addr, follower.addr)
		follow(within(t, time.Minute), t, c, "").next() // falls back to the leader
	})(t)
}

func TestWatchEnds(t *testing.T) {
	denied := &sema.DeniedError{Identity: "ci", Right: "read", Name: "a"}
	for what, tc := range map[string]struct {
		prefix string
		answer error
		want   error
	}{
		"the prefix is no name":      {"\n", nil, sema.ErrInvalid},
		"it is not allowed":          {"a", denied, sema.ErrDenied},
		"nobody knows who asks":      {"a", sema.ErrUnauthenticated, sema.ErrUnauthenticated},
		"there are too many of them": {"a", &sema.LimitError{Of: "watches", Most: 3}, sema.ErrLimit},
	} {
		t.Run(what, virtual(func(t *testing.T) {
			node := serve(t, nil)
			if tc.answer != nil {
				node.answerNext(tc.answer)
			}
			if err := follow(within(t, time.Minute), t, dial(t, node.addr), tc.prefix).end(); !errors.Is(err, tc.want) {
				t.Errorf("got %v, want %v", err, tc.want)
			}
		}))
	}
	t.Run("its context ends", virtual(func(t *testing.T) {
		f := follow(within(t, time.Minute), t, dial(t, serve(t, nil).addr), "")
		f.next()
		if err := f.end(); !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, sema.ErrNoLeader) {
			t.Errorf("got %v", err)
		}
	}))
	t.Run("no node answers", virtual(func(t *testing.T) {
		err := follow(within(t, time.Minute), t, dial(t, refusingAddr(t)), "").end()
		if !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, sema.ErrNoLeader) || !strings.Contains(err.Error(), "refused") {
			t.Errorf("got %v", err)
		}
	}))
	t.Run("the client is closed", virtual(func(t *testing.T) {
		c := dial(t, serve(t, nil).addr)
		f := follow(within(t, time.Minute), t, c, "")
		f.next()
		go c.Close()
		if err := f.end(); !errors.Is(err, sema.ErrClosed) {
			t.Errorf("got %v", err)
		}
	}))
}

// A rate limit does not end a watch that has already been established once.
func TestWatchWaitsForARateLimit(t *testing.T) {
	virtual(func(t *testing.T) {
		node := serve(t, nil)
		f := follow(within(t, time.Hour), t, dial(t, node.addr), "")
		f.next()
		node.kill()
		again := serveAt(t, node.addr, nil)
		again.answerNext(&sema.LimitError{Of: "requests", Most: 10, RetryAfter: time.Second})
		f.next()
	})(t)
}

// A node at capacity is retried, because it or another node may have capacity later.
func TestWatchLeavesAFullNode(t *testing.T) {
	virtual(func(t *testing.T) {
		node := serve(t, nil)
		node.answerNext(&sema.FullError{Of: "too many watch"})
		follow(within(t, time.Minute), t, dial(t, node.addr), "").next()
	})(t)
}

// noWatchBackend hides the Watch method of a backend.
type old struct{ transport.Backend }

func TestWatchSkipsOldNodes(t *testing.T) {
	virtual(func(t *testing.T) {
		var endpoints []string
		for range 7 { // more than the client's limit on rejections by an intermediary
			addr, kill, err := start("127.0.0.1:0", transport.ServerConfig{NodeID: "old", Backend: old{new(fakenode.Node)}})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(kill)
			endpoints = append(endpoints, addr)
		}
		if err := follow(within(t, time.Minute), t, dial(t, endpoints...), "").end(); !errors.Is(err, sema.ErrUpgrading) {
			t.Errorf("all nodes are old: got %v", err)
		}
		follow(within(t, time.Minute), t, dial(t, append(endpoints, serve(t, nil).addr)...), "").next()
	})(t)
}

func TestNothingIsLeftOfAWatch(t *testing.T) {
	virtual(func(t *testing.T) {
		node := serve(t, nil)
		local := transport.NewLocal(transport.ServerConfig{NodeID: "n1", Backend: node})
		t.Cleanup(local.Stop)
		within := client.NewLocal(local, nil)
		defer within.Close()
		for _, c := range []*client.Client{dial(t, node.addr), within} {
			for change, err := range c.Watch(t.Context(), "") {
				if err != nil || !change.Synced {
					t.Errorf("got %+v, %v", change, err)
				}
				break
			}
		}
		synctest.Wait()
		if n := node.Watching(); n != 0 {
			t.Errorf("%d calls still watch", n)
		}
	})(t)
}

func TestWatchWithinTheProcessEndsWithTheNode(t *testing.T) {
	virtual(func(t *testing.T) {
		local := transport.NewLocal(transport.ServerConfig{NodeID: "n1", Backend: new(fakenode.Node)})
		c := client.NewLocal(local, nil)
		defer c.Close()
		f := follow(within(t, time.Minute), t, c, "")
		f.next()
		local.Stop()
		if err := f.end(); !errors.Is(err, sema.ErrClosed) {
			t.Errorf("got %v", err)
		}
	})(t)
}

// The backoff is reset after a stable watch, however long the previous outage was.
func TestPausesOfAWatchStartAnew(t *testing.T) {
	virtual(func(t *testing.T) {
		addr := refusingAddr(t)
		f := follow(within(t, time.Hour), t, dialWith(t, client.Config{Endpoints: []string{addr}, BackoffMax: 5 * time.Minute}), "")
		time.Sleep(10 * time.Minute)
		node := serveAt(t, addr, nil)
		f.next()
		time.Sleep(6 * time.Minute)
		node.kill()
		serveAt(t, addr, nil)
		began := time.Now()
		if f.next(); time.Since(began) > 5*time.Second {
			t.Errorf("it went on after %v", time.Since(began))
		}
	})(t)
}

func TestAwaitFree(t *testing.T) {
	virtual(func(t *testing.T) {
		node := serve(t, nil)
		c, other := dial(t, node.addr), dial(t, node.addr)
		await := func() <-chan error {
			done := make(chan error, 1)
			go func() { done <- other.AwaitFree(within(t, time.Hour), "a") }()
			return done
		}
		if err := <-await(); err != nil {
			t.Errorf("of what is free: %v", err)
		}
		mustAcquire(t, c, "ab") // a different semaphore with the same prefix
		lock, err := c.Lock(t.Context(), "a", client.LockOptions{Timeout: timeout})
		if err != nil {
			t.Fatal(err)
		}
		free := await()
		time.Sleep(4 * timeout)
		select {
		case err := <-free:
			t.Errorf("while it is held: %v", err)
		default:
		}
		released := time.Now()
		if err := lock.Unlock(t.Context()); err != nil {
			t.Error(err)
		}
		if err := <-free; err != nil || time.Since(released) > time.Second {
			t.Errorf("%v after its release: %v", time.Since(released), err)
		}

		mustAcquire(t, c, "a") // never renewed, as if the holder had crashed
		acquired := time.Now()
		if err := <-await(); err != nil || time.Since(acquired) < timeout || time.Since(acquired) > 2*timeout {
			t.Errorf("%v after its holder died: %v", time.Since(acquired), err)
		}
		if err := other.AwaitFree(t.Context(), "\n"); !errors.Is(err, sema.ErrInvalid) {
			t.Errorf("got %v", err)
		}
	})(t)
}
