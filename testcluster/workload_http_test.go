package testcluster

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
)

// A node that is killed while it cancels the waits of HTTP callers must leave no goroutine behind.
// The bubble fails the test if one is still blocked at its end.
func TestKillWhileCancelingHTTPWaitsLeavesNoGoroutines(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for i, connected := range []time.Duration{0, 5 * time.Millisecond, 200 * time.Millisecond, time.Second} {
		for j, canceling := range []time.Duration{0, time.Millisecond, 10 * time.Millisecond} {
			t.Run(fmt.Sprintf("connected for %v, canceling for %v", connected, canceling), func(t *testing.T) {
				if j != i%3 {
					testutil.Long(t)
				}
				Run(t, Options{}, func(t *testing.T, c *Cluster) {
					follower := c.Follower().ID()
					machine := c.Client()
					if _, err := machine.Acquire(t.Context(), "a", "holder", time.Hour); err != nil {
						t.Fatal(err)
					}
					ctx, hangUp := context.WithCancel(t.Context())
					var waits sync.WaitGroup
					defer waits.Wait()
					for i, attempt := range []string{``, ``, `, "attempt": "text"`, `, "client": "c", "attempt": "1", "lowestOpen": 1`} {
						body := fmt.Sprintf(`{"name": "a", "owner": "waiter%d", "timeout": "1m", "wait": "1h"%s}`, i, attempt)
						waits.Go(func() {
							_, _ = postJSON(ctx, machine, follower, "acquire", body)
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
	testutil.Slow(t)
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		follower := c.Follower().ID()
		machine := c.Client()
		c.Partition([]string{follower}, c.others(follower))
		time.Sleep(10 * time.Second)
		const limit = 3300 * time.Millisecond // in virtual time
		for _, wait := range []time.Duration{time.Millisecond, 1400 * time.Millisecond, 2900 * time.Millisecond, time.Minute} {
			body := fmt.Sprintf(`{"name": "a", "timeout": "1m", "wait": "%v", "attempt": "text"}`, wait)
			began := time.Now()
			res, err := postJSON(t.Context(), machine, follower, "acquire", body)
			if took := time.Since(began); err != nil || res.code != http.StatusServiceUnavailable || took > limit {
				t.Errorf("wait of %v: got %d, %v after %v, want 503 within %v", wait, res.code, err, took, limit)
			}
		}
	})
}
