package testcluster

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
)

// These tests measure how long calls take when a node goes silent without closing its connections. They
// use virtual time and the client's default settings.

// Limits for the median. The election, which takes at least 0.5 s, accounts for most of the time.
const (
	newCallLimit = 1200 * time.Millisecond
	waiterLimit  = 2 * time.Second
)

func median(all []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(all))[len(all)/2]
}

var vanishTimes = flag.Int("vanish-times", testutil.Scale(5, 7), "number of power cuts in TestClientsRecoverWhenLeaderLosesPower")

// formatDurations formats the median, the 90th percentile and the maximum.
func formatDurations(all []time.Duration) string {
	all = slices.Sorted(slices.Values(all))
	at := func(part int) time.Duration { return all[(len(all)-1)*part/100].Round(time.Millisecond) }
	return fmt.Sprintf("p50 %v, p90 %v, max %v of %d", at(50), at(90), at(100), len(all))
}

// vanishLeaders repeatedly cuts the power of the leader, at varying times after the clients' last
// calls. For each round it returns how long a new call took, and how long a released lock took to reach
// its waiter.
func vanishLeaders(t *testing.T, c *Cluster, times int, endpoints func(leader string) []string) (calls, waits []time.Duration) {
	for i := range times {
		gone := c.Leader().ID()
		known := c.IDs()
		if endpoints != nil {
			known = endpoints(gone)
		}
		holder := c.ClientOf(known...)
		waiter := c.ClientOf(known...)
		caller := c.ClientOf(known...)
		name := fmt.Sprint("line ", i)
		held, err := holder.Lock(t.Context(), name, client.LockOptions{})
		if err != nil {
			t.Fatal(err)
		}
		queued := make(chan struct{}, 1)
		granted := make(chan error, 1)
		go func() {
			l, err := waiter.Lock(t.Context(), name, client.LockOptions{Notify: func(sema.Place) { signalOnce(queued) }})
			if err == nil {
				err = l.Unlock(context.WithoutCancel(t.Context()))
			}
			granted <- err
		}()
		<-queued
		mustCall(t, caller, i, "before")
		<-time.After(2*time.Second + time.Duration(i)*37*time.Millisecond%time.Second)
		c.CutPower(gone)
		began := time.Now()
		released := make(chan error, 1)
		go func() { released <- held.Unlock(context.WithoutCancel(t.Context())) }()
		mustCall(t, caller, i, "after")
		calls = append(calls, time.Since(began))
		if err := <-released; err != nil {
			t.Errorf("the holder: %v", err)
		}
		if err := <-granted; err != nil {
			t.Errorf("the waiter: %v", err)
		}
		waits = append(waits, time.Since(began))
		c.Start(gone)
		<-time.After(5 * time.Second)
	}
	return calls, waits
}

func signalOnce(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func mustCall(t *testing.T, cl *Client, i int, when string) {
	t.Helper()
	l, err := cl.TryLock(t.Context(), fmt.Sprint("call ", i, when), client.LockOptions{})
	if err != nil {
		t.Fatalf("a call %s: %v", when, err)
	}
	if err := l.Unlock(t.Context()); err != nil {
		t.Fatalf("a call %s: %v", when, err)
	}
}

func TestClientsRecoverWhenLeaderLosesPower(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	for what, endpoints := range map[string]func(*Cluster) func(string) []string{
		"all nodes as endpoints": func(*Cluster) func(string) []string { return nil },
		"one follower as endpoint": func(c *Cluster) func(string) []string {
			return func(leader string) []string { return c.others(leader)[:1] }
		},
	} {
		t.Run(what, func(t *testing.T) {
			Run(t, Options{Seed: 1}, func(t *testing.T, c *Cluster) {
				calls, waits := vanishLeaders(t, c, *vanishTimes, endpoints(c))
				t.Logf("new calls: %s; waiters: %s", formatDurations(calls), formatDurations(waits))
				if median(calls) > newCallLimit || median(waits) > waiterLimit {
					t.Errorf("want new calls within %v, and waiters within %v", newCallLimit, waiterLimit)
				}
			})
		})
	}
}

// cutOffFromLeader partitions a client from the leader for up to a minute, and returns how long each of its
// calls took.
func cutOffFromLeader(t *testing.T, c *Cluster) (took []time.Duration) {
	cl := c.Client()
	leader := c.Leader().ID()
	mustCall(t, cl, 0, "before")
	<-time.After(2 * time.Second)
	injury := c.blockBetween(cl.Name, leader)
	for i := range testutil.Scale(30, 100) {
		began := time.Now()
		mustCall(t, cl, i, "while cut off")
		took = append(took, time.Since(began))
		<-time.After(600 * time.Millisecond)
	}
	if now := c.Leader().ID(); now != leader {
		t.Errorf("the leader is %s, want %s", now, leader)
	}
	if err := injury.Undo(); err != nil {
		t.Error(err)
	}
	return took
}

// Only the first call after the partition is slow.
func TestClientPartitionedFromLeaderAvoidsIt(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	Run(t, Options{Seed: 1}, func(t *testing.T, c *Cluster) {
		took := cutOffFromLeader(t, c)
		t.Log(formatDurations(took))
		if first, others := took[0], slices.Max(took[1:]); first > newCallLimit || others > 100*time.Millisecond {
			t.Errorf("the first call took %v, and another one %v", first, others)
		}
	})
}

// A stall makes the client more patient with a node. It must still leave a frozen leader before a try's time is over.
func TestTryLeavesAFrozenLeaderAfterAStall(t *testing.T) {
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		cl := c.Client()
		try := func(name string) {
			t.Helper()
			lock, err := cl.TryLock(t.Context(), name, client.LockOptions{Wait: time.Second})
			testutil.Must(t, err)
			testutil.Must(t, lock.Unlock(t.Context()))
		}
		try("first")
		for _, id := range c.IDs() {
			c.Pause(id)
			defer time.AfterFunc(4*time.Second, func() { c.Resume(id) }).Stop()
		}
		try("stalled")
		time.Sleep(4 * time.Second)

		c.Pause(c.Leader().ID())
		try("frozen")
	})
}
