package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/fairness"
)

var kills = flag.Int("kills", testutil.Scale(1, 3), "how many leaders TestLocksSurviveKilledLeader kills")

// The leader is killed while a client acquires and releases in a loop. The client recovers by itself,
// no acknowledged lock is lost, and tokens keep increasing.
func TestLocksSurviveKilledLeader(t *testing.T) {
	t.Parallel()
	began := time.Now()
	c := startNodes(t, 3)
	t.Logf("start until all nodes are ready: %v", time.Since(began))
	admin := c.client()
	load := startLoad(t, c.client())

	var deadTimes []time.Duration
	for range *kills {
		load.waitForProgress(t, "before the leader is killed")
		leader := c.leader(admin)
		c.processes[leader].kill()
		took := load.nextAcquire(t, time.Now())
		deadTimes = append(deadTimes, took)
		t.Logf("%s killed, next acquire after %v", localID(leader), took)
		c.start(leader)
		c.waitCaughtUp(admin)
	}
	slices.Sort(deadTimes)
	t.Logf("kill to next acquire: p50 %v, max %v of %d", deadTimes[len(deadTimes)/2], deadTimes[len(deadTimes)-1], len(deadTimes))
	load.waitForProgress(t, "after the last restart")
	load.end(t)
	load.check(t, admin)
}

// steadyLoad is a client that acquires and releases in a loop, and records the responses.
type steadyLoad struct {
	stop context.CancelFunc
	done chan struct{}

	mu       sync.Mutex
	acquired []ack       // in the order of the responses
	kept     []sema.Info // locks that it did not release
	loadErr  error
}

// ack is an acknowledged acquire.
type ack struct {
	token uint64
	at    time.Time
}

// startLoad starts the load, which keeps every fifth lock.
func startLoad(t testing.TB, c *client.Client) *steadyLoad {
	ctx, cancel := context.WithCancel(context.Background())
	l := &steadyLoad{stop: cancel, done: make(chan struct{})}
	go func() {
		defer close(l.done)
		for i := 0; ctx.Err() == nil; i++ {
			if err := l.cycle(ctx, c, i); err != nil && ctx.Err() == nil {
				l.mu.Lock()
				l.loadErr = err
				l.mu.Unlock()
				return
			}
			time.Sleep(testutil.Scale(2*time.Millisecond, 0)) // leaves CPU time for other tests
		}
	}()
	t.Cleanup(func() { cancel(); <-l.done })
	return l
}

// cycle acquires a lock and, unless it is one to keep, releases it.
func (l *steadyLoad) cycle(ctx context.Context, c *client.Client, i int) error {
	keep := i%5 == 0
	name := "load"
	if keep {
		name = fmt.Sprintf("kept/%06d", i)
	}
	info, err := c.Acquire(ctx, name, "load", time.Hour)
	if err != nil {
		return fmt.Errorf("acquire %s: %w", name, err)
	}
	if info.Status != sema.Acquired {
		return fmt.Errorf("acquire %s, which is free: %+v", name, info)
	}
	l.mu.Lock()
	l.acquired = append(l.acquired, ack{info.Token, time.Now()})
	if keep {
		l.kept = append(l.kept, info)
	}
	l.mu.Unlock()
	if keep {
		return nil
	}
	if err := c.Release(ctx, name); err != nil {
		return fmt.Errorf("release %s: %w", name, err)
	}
	return nil
}

// since returns the number of acquires acknowledged after moment, the time of the first one, and the
// load's error.
func (l *steadyLoad) since(moment time.Time) (n int, first time.Time, loadErr error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := len(l.acquired)
	for i > 0 && l.acquired[i-1].at.After(moment) {
		i--
		first = l.acquired[i].at
	}
	return len(l.acquired) - i, first, l.loadErr
}

// waitForProgress waits until enough further acquires were acknowledged to include five kept locks.
func (l *steadyLoad) waitForProgress(t testing.TB, when string) {
	t.Helper()
	now := time.Now()
	testutil.Until(t, "the load makes progress "+when, func() bool {
		n, _, loadErr := l.since(now)
		must(t, loadErr)
		return n >= testutil.Scale(25, 100)
	})
}

// nextAcquire waits for the first acquire that is acknowledged after a leader died, and returns the
// delay. It ignores responses that may already have been in flight.
func (l *steadyLoad) nextAcquire(t testing.TB, died time.Time) (took time.Duration) {
	t.Helper()
	testutil.Until(t, "an acquire is acknowledged after the leader's death", func() bool {
		n, first, loadErr := l.since(died.Add(20 * time.Millisecond))
		must(t, loadErr)
		took = first.Sub(died)
		return n > 0
	})
	return took
}

func (l *steadyLoad) end(t testing.TB) {
	t.Helper()
	l.stop()
	<-l.done
	must(t, l.loadErr)
}

// check verifies that tokens increased and that every kept lock is still held.
func (l *steadyLoad) check(t testing.TB, c *client.Client) {
	t.Helper()
	last := uint64(0)
	for i, a := range l.acquired {
		if a.token <= last {
			t.Fatalf("acquire %d was given token %d after token %d", i, a.token, last)
		}
		last = a.token
	}
	for _, kept := range l.kept {
		held, err := c.Get(testContext(t), kept.Name)
		if err != nil || held.Token != kept.Token || held.Owner != kept.Owner {
			t.Errorf("acknowledged lock %+v is now %+v, %v", kept, held, err)
		}
	}
	t.Logf("%d acquires were acknowledged, %d locks kept", len(l.acquired), len(l.kept))
	if len(l.kept) < 5 {
		t.Error("fewer than 5 locks were kept")
	}
}

// After all nodes are killed and restarted, every acknowledged lock is still held with its remaining
// TTL, because cluster time does not advance without a leader.
func TestLocksSurviveKillingAllNodes(t *testing.T) {
	t.Parallel()
	const timeout = shortTTL
	c := startNodes(t, 3)
	cl := c.client()
	load := startLoad(t, c.client())
	load.waitForProgress(t, "before all are killed")
	short, err := cl.Acquire(testContext(t), "short", "alice", timeout)
	must(t, err)
	c.killAll()
	load.stop()
	<-load.done
	time.Sleep(timeout) // the TTL passes in real time, but not in cluster time
	began := time.Now()
	c.startAll()
	other := c.client()
	seen, err := other.Acquire(testContext(t), "short", "bob", timeout)
	must(t, err)
	t.Logf("restart until the first response: %v", time.Since(began))
	if seen.Status != sema.OwnedBySomeoneElse || seen.Token != short.Token {
		t.Errorf("lock %v with TTL %v did not survive the restart: %v", short, timeout, seen)
	}
	load.check(t, other)
	testutil.Until(t, "the remaining TTL has passed", func() bool {
		seen, err = other.Acquire(testContext(t), "short", "bob", timeout)
		must(t, err)
		return seen.Status != sema.OwnedBySomeoneElse
	})
	if seen.Status != sema.ForcedReleased || seen.Token != short.Token || seen.Owner != "alice" {
		t.Errorf("lock %v was reclaimed as %v", short, seen)
	}
	mine, err := other.Acquire(testContext(t), "short", "bob", time.Hour)
	if err != nil || mine.Status != sema.Acquired || mine.Token <= load.acquired[len(load.acquired)-1].token {
		t.Errorf("acquire after the expiry: %v, %v", mine, err)
	}
}

// A leader that receives SIGTERM transfers leadership, so clients do not wait for an election timeout.
func TestLeaderTransfersLeadershipOnSIGTERM(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 3, "--election-timeout", slowElection.String(), "--log-level", "info")
	load := startLoad(t, c.client())
	load.waitForProgress(t, "before the leader is stopped")
	leader := c.processes[c.leader(c.client())]
	expectContains(t, leader.stop().stderr, "transferred leadership before shutdown")
	load.waitForProgress(t, "after the leader is stopped")
	load.end(t)
}

// With one node of three left, commands fail with an error that lists the endpoints tried. Stale reads
// and status still work.
func TestCommandsFailWithoutQuorum(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 3)
	sh := shell{t, c.endpoints()}
	_, mine := sh.json("acquire", "a", "--timeout", "1h")
	cl := c.client()
	c.waitCaughtUp(cl)
	leader := c.leader(cl)
	for i, p := range c.processes {
		if i != leader {
			p.kill()
		}
	}
	var checks []func()
	for _, args := range [][]string{
		{"acquire", "b"},
		{"touch", "a", "--token", mine["token"].(string)},
		{"release", "a", "--token", mine["token"].(string)},
		{"get", "a"},
		{"list"},
	} {
		checks = append(checks, startTimeout(t, append(args, "--endpoints", c.endpoints()), c.grpc...))
	}
	for _, check := range checks {
		check()
	}
	if _, held := sh.json("get", "a", "--stale"); held["holderToken"] != mine["token"] {
		t.Errorf("stale read from the survivor returned %v, want %v", held, mine)
	}
	testutil.Until(t, "the leader has stepped down", func() bool { return semanode(t, "status", "--endpoints", c.endpoints()).code == exitFailed })
	r := sh.run("status").withoutWarnings()
	expectContains(t, r.mustFail(t, exitFailed), "no leader", c.grpc[leader])
	expectContains(t, r.stdout, "unreachable", "\n"+localID(leader)+"  ")
}

// The leader is suspended, so its connections stay open. Its waiters move to another node and keep
// their queue positions.
func TestQueueSurvivesSuspendedLeader(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3)
	admin := nodes.client()
	holding := nodes.client()
	lock, err := holding.Lock(testContext(t), "a", client.LockOptions{Owner: "holder"})
	if err != nil {
		t.Fatal(err)
	}
	leader := nodes.leader(admin)
	type grant struct {
		waiter int
		lock   *client.Lock
		err    error
	}
	const waiters = 5
	grants := make(chan grant, waiters)
	for w := range waiters {
		c, err := client.New(client.Config{Endpoints: []string{nodes.grpc[leader], nodes.grpc[(leader+1)%3], nodes.grpc[(leader+2)%3]}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		queued := make(chan struct{})
		go func() {
			l, err := c.Lock(t.Context(), "a", client.LockOptions{Owner: strconv.Itoa(w), Notify: func(p sema.Place) {
				select {
				case <-queued:
				default:
					close(queued)
				}
			}})
			grants <- grant{w, l, err}
		}()
		testutil.Receive(t, "a queue position", queued)
	}
	nodes.processes[leader].signal(sigStop)
	for w := range waiters {
		if err := lock.Unlock(testContext(t)); err != nil && !errors.Is(err, sema.ErrLost) {
			t.Fatal(err)
		}
		got := testutil.Receive(t, "the next grant", grants)
		if got.err != nil || got.waiter != w {
			t.Fatalf("waiter %d was granted, want %d: %v", got.waiter, w, got.err)
		}
		lock = got.lock
	}
	if err := lock.Unlock(testContext(t)); err != nil {
		t.Error(err)
	}
	nodes.processes[leader].signal(sigCont)
}

// Waiters are served in FIFO order although the leader is killed twice.
func TestQueueSurvivesTwoKilledLeaders(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3)
	admin := nodes.client()
	waiters := testutil.Scale(8, 64)
	all := waiters * testutil.Scale(9, 20)
	killed := 0
	taken := fairness.TakeTurns(t, nodes.client(), "a", waiters, all, func(n int) { // runs while the lock is held
		if n == all/3 || n == all*2/3 {
			leader := nodes.leader(admin)
			nodes.processes[leader].kill()
			nodes.leader(admin)
			nodes.start(leader)
			killed++
		}
	})
	if killed != 2 {
		t.Errorf("%d leaders were killed, want 2", killed)
	}
	fairness.CheckOrder(t, taken)
}
