package testcluster

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema/testcluster/history"
)

// A node that is killed while it cancels the waits of HTTP callers must leave no goroutine behind.
// The bubble fails the test if one is still blocked at its end.
func TestKillWhileCancelingHTTPWaitsLeavesNoGoroutines(t *testing.T) {
	t.Parallel()
	for _, connected := range []time.Duration{0, 5 * time.Millisecond, 200 * time.Millisecond, time.Second} {
		for _, canceling := range []time.Duration{0, time.Millisecond, 10 * time.Millisecond} {
			t.Run(fmt.Sprintf("connected for %v, canceling for %v", connected, canceling), func(t *testing.T) {
				Run(t, Options{}, func(t *testing.T, c *Cluster) {
					follower, machine := c.Follower().ID(), c.Client()
					if _, err := machine.Acquire(t.Context(), "a", "holder", time.Hour); err != nil {
						t.Fatal(err)
					}
					ctx, hangUp := context.WithCancel(t.Context())
					caller := newHTTPCaller(ctx, c, machine, history.NewRecorder(), 1)
					defer caller.close()
					var waits sync.WaitGroup
					defer waits.Wait()
					for i, key := range []attemptJSON{{}, {}, {Attempt: "text"}, {Client: "c", Attempt: "1", LowestOpen: 1}} {
						op := history.Op{Name: "a", Owner: fmt.Sprint("waiter", i), Timeout: time.Minute}
						waits.Go(func() {
							_, _ = caller.roundTripTo(ctx, follower, httpRequest{op: op, kind: history.Wait, key: key, wait: time.Hour})
						})
					}
					time.Sleep(time.Second)
					cut := c.blockTraffic(partitioned([]string{follower}, c.others(follower)))
					time.Sleep(2 * time.Second)
					if err := cut.Undo(); err != nil {
						t.Error(err)
					}
					time.Sleep(connected)
					hangUp()
					time.Sleep(canceling)
					c.machine(follower).kill(false)
				})
			})
		}
	}
}

// When a wait times out, the node resolves it through the log. That must not restart the timeout for
// finding a leader.
func TestHTTPWaitThatEndsWithoutALeaderRespondsInTime(t *testing.T) {
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		follower := c.Follower().ID()
		caller := newHTTPCaller(t.Context(), c, c.Client(), history.NewRecorder(), 1)
		defer caller.close()
		c.Partition([]string{follower}, c.others(follower))
		time.Sleep(10 * time.Second)
		const limit = 3300 * time.Millisecond // in virtual time
		for _, wait := range []time.Duration{time.Millisecond, 1400 * time.Millisecond, 2900 * time.Millisecond, time.Minute} {
			req := httpRequest{op: history.Op{Name: "a", Timeout: time.Minute}, kind: history.Wait, key: attemptJSON{Attempt: "text"}, wait: wait}
			began := time.Now()
			res, err := caller.roundTripTo(t.Context(), follower, req)
			if took := time.Since(began); err != nil || res.Status != http.StatusServiceUnavailable || took > limit {
				t.Errorf("wait of %v: got %d, %v after %v, want 503 within %v", wait, res.Status, err, took, limit)
			}
		}
	})
}
