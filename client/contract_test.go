package client_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
)

// These tests check the exact bounds of the lease contract in docs/internals/client-policy.md.

// Responses are slow, and all requests after the first few fail. The lease counts from the last one that succeeded.
func TestLeaseStartsAtTheRequest(t *testing.T) {
	for name, tt := range map[string]struct {
		requests int64
		wait     bool
	}{"first grant": {1, false}, "renewal": {2, false}, "after a wait": {2, true}} {
		t.Run(name, func(t *testing.T) {
			forEachLeaseCase(t, 6, func(c *leaseCase) {
				mustAcquire(c.T, c.client, "connect")
				c.delayResponses(50*time.Millisecond + c.upTo(200*time.Millisecond))
				if tt.wait {
					time.AfterFunc(c.ttl/3+c.upTo(c.ttl), c.occupy())
				}
				var requests atomic.Int64
				c.intercept(func(string) error {
					if requests.Add(1) > tt.requests {
						return fakenode.ErrLost
					}
					return nil
				})
				held, _ := c.hold()
				<-held.Done()
				if got := time.Since(*c.confirmed.Load()); got != c.validFor() || !errors.Is(context.Cause(held), sema.ErrLost) {
					c.Errorf("got %q %v after the request, want a loss after %v", context.Cause(held), got, c.validFor())
				}
			})
		})
	}
}

// Every response takes the whole budget, which is usually longer than the time between two renewals.
func TestHolderKeepsLockWhileResponsesAreSlow(t *testing.T) {
	forEachLeaseCase(t, 24, func(c *leaseCase) {
		held, _ := c.hold()
		if c.rand.IntN(2) == 0 {
			c.keepReading()
		}
		time.Sleep(c.upTo(c.ttl))
		c.delayResponses(c.slowest())
		c.wantHeldFor(held, 3*c.ttl)
	})
}

func TestSlowConfirmationDoesNotDelayTheNextRenewal(t *testing.T) {
	forEachLeaseCase(t, 12, func(c *leaseCase) {
		time.AfterFunc(c.ttl, c.occupy())
		var requests atomic.Int64
		c.intercept(func(string) error {
			if requests.Add(1) == 2 { // the first is the wait
				c.delayResponses(c.slowest())
			}
			return nil
		})
		held, _ := c.hold()
		c.wantHeldFor(held, 2*c.ttl)
	})
}

// After a slow period, a fault hits a renewal and uses up its whole budget.
func TestHolderKeepsLockThroughAFaultAfterSlowResponses(t *testing.T) {
	for _, fault := range []string{"frozen node", "hung connections", "failover"} {
		t.Run(fault, func(t *testing.T) {
			forEachLeaseCase(t, 24, func(c *leaseCase) {
				held, _ := c.hold()
				if c.rand.IntN(2) == 0 {
					c.keepReading()
				}
				slow := c.upTo(c.slowest())
				lift := c.delayResponses(slow)
				c.wantHeldFor(held, c.upTo(c.ttl))
				lift()
				c.wantHeldFor(held, slow+time.Millisecond)

				hang := fault == "hung connections" || c.endpoints == 1
				left := c.budget() - c.switchTime()
				if hang {
					left -= time.Duration(c.endpoints-1) * c.switchTime()
				}
				if fault == "failover" {
					left -= c.switchTime()
				}
				if left <= 0 {
					return // the wind-down leaves no time for this fault
				}
				var failover time.Duration
				if fault == "failover" {
					failover = left - c.upTo(left/2)
				}
				var once sync.Once
				var elected time.Time
				c.intercept(func(node string) error {
					once.Do(func() {
						if elected = time.Now().Add(failover); hang {
							c.hangConnections()
						} else {
							c.freeze(node)
						}
						c.delayResponses(min(left-failover, c.slowest()) / 3) // a new connection takes two more round trips
					})
					if time.Now().Before(elected) {
						return &sema.NotLeaderError{}
					}
					return nil
				})
				c.wantHeldFor(held, 2*c.ttl)
			})
		})
	}
}

// startWaiter queues a waiter. It returns a channel with the node of each of the waiter's requests.
func (c *leaseCase) startWaiter(reject func(node string) error) <-chan string {
	requests := make(chan string, 1000)
	c.intercept(func(node string) error {
		requests <- node
		return reject(node)
	})
	c.occupy()
	var waiting sync.WaitGroup
	c.Cleanup(waiting.Wait)
	waiting.Go(func() { _, _ = c.client.Lock(c.Context(), "job", client.LockOptions{Timeout: c.ttl}) })
	synctest.Wait()
	return requests
}

func TestWaiterLeavesAFrozenNodeInTimeAfterSlowResponses(t *testing.T) {
	forEachLeaseCase(t, 40, func(c *leaseCase) {
		requests := c.startWaiter(func(string) error { return nil })
		if c.rand.IntN(2) == 0 {
			c.keepReading()
		}
		slow := c.upTo(8 * time.Second >> c.rand.IntN(4))
		lift := c.delayResponses(slow)
		time.Sleep(20*time.Second + c.upTo(10*time.Second))
		lift()
		// A client can only go by the response times that it has seen, so let it see a fast one.
		time.Sleep(slow + 1100*time.Millisecond + c.upTo(time.Second))
		node := <-requests
		for len(requests) > 0 {
			node = <-requests
		}
		if c.endpoints == 1 {
			c.hangConnections()
		} else {
			c.freeze(node)
		}
		select {
		case <-requests:
		case <-time.After(3 * time.Second):
			c.Errorf("after responses of %v, the waiter stayed at its frozen node for 3s", slow)
		}
	})
}

// Another response arrives while a probe is pending, so that the probe is late without a timeout. The waiter has then tried no
// other node, and must not conclude that all nodes are slow.
func TestWaiterLeavesAFrozenNodeInTimeAfterALateProbe(t *testing.T) {
	forEachLeaseCase(t, 12, func(c *leaseCase) {
		if c.endpoints == 1 {
			return
		}
		requests := c.startWaiter(func(string) error { return nil })
		node := <-requests
		delayFor := func(delay, duration time.Duration) {
			defer c.delayResponses(delay)()
			time.Sleep(duration)
		}
		delayFor(300*time.Millisecond, 3*time.Second) // the timeout of probes grows in steps
		delayFor(time.Second, 4*time.Second+c.upTo(2*time.Second))

		var reading sync.WaitGroup
		defer reading.Wait()
		reading.Go(func() { _, _ = c.client.Get(c.Context(), "job") })
		delayFor(1700*time.Millisecond, time.Millisecond)
		delayFor(2200*time.Millisecond, 4*time.Second)

		c.freeze(node)
		select {
		case <-requests: // it may have left before the freeze
		case <-time.After(3 * time.Second):
			c.Error("the waiter stayed at its frozen node for 3s")
		}
	})
}

func TestWaiterLeavesAFullNode(t *testing.T) {
	forEachLeaseCase(t, 3, func(c *leaseCase) {
		if c.endpoints == 1 {
			return
		}
		// The outcome of the first try is unknown, and whichever node gets the second try is full.
		var tries atomic.Int64
		var full atomic.Value
		c.startWaiter(func(node string) error {
			if tries.Add(1) == 1 {
				return fakenode.ErrLost
			}
			full.CompareAndSwap(nil, node)
			if node == full.Load() {
				return sema.ErrOverloaded
			}
			return nil
		})
		if time.Sleep(100 * time.Millisecond); len(c.state.Line("job")) != 1 {
			c.Errorf("the waiter is not queued after %d tries, although only %v is full", tries.Load(), full.Load())
		}
	})
}

// A follower that is cut off from the leader holds a request for 3 s, in case there is an election.
func TestWaiterDoesNotReturnToACutOffNodeWhileOthersConnect(t *testing.T) {
	forEachLeaseCase(t, 12, func(c *leaseCase) {
		if c.endpoints == 1 {
			return
		}
		time.AfterFunc(c.upTo(2*time.Second), c.freeze("n2", "n3"))
		var tries atomic.Int64
		c.startWaiter(func(node string) error {
			if node != "n1" {
				return nil
			}
			if tries.Add(1) == 1 {
				return fakenode.ErrLost
			}
			select {
			case <-time.After(3 * time.Second):
			case <-c.Context().Done():
			}
			return &sema.NotLeaderError{}
		})
		if time.Sleep(3 * time.Second); len(c.state.Line("job")) != 1 {
			c.Errorf("the waiter is not queued after 3s and %d tries at the node that is cut off", tries.Load())
		}
	})
}

func TestWaiterReturnsToItsNodeIfNoOtherConnects(t *testing.T) {
	forEachLeaseCase(t, 3, func(c *leaseCase) {
		c.freeze("n2", "n3")
		var tries atomic.Int64
		c.startWaiter(func(string) error {
			if tries.Add(1) == 1 {
				return fakenode.ErrLost
			}
			return nil
		})
		if time.Sleep(3500 * time.Millisecond); len(c.state.Line("job")) != 1 {
			c.Error("the waiter is not queued after 3.5s, although its node has a leader again")
		}
	})
}

func TestWaiterIsServedWhileAllResponsesAreSlow(t *testing.T) {
	forEachLeaseCase(t, 12, func(c *leaseCase) {
		mustAcquire(c.T, c.client, "connect")
		time.AfterFunc(time.Minute, c.occupy())
		slow := c.upTo(10 * time.Second)
		time.AfterFunc(c.upTo(time.Minute), func() { c.delayResponses(slow) })
		if _, err := c.client.Lock(c.Context(), "job", client.LockOptions{Timeout: time.Minute, Wait: 2 * time.Minute}); err != nil {
			c.Errorf("with responses of %v: %v", slow, err)
		}
	})
}

// A renewal is being retried when the block ends, and the release fails. Another lock keeps the renewer running.
func TestNothingIsRenewedAfterTheBlock(t *testing.T) {
	forEachLeaseCase(t, 6, func(c *leaseCase) {
		lock(c.T, c.client, "other", client.LockOptions{Timeout: time.Hour})
		_, end := c.hold()
		granted := *c.confirmed.Load()
		c.state.Intercept(func(_ context.Context, req any, apply func() error) error {
			if _, release := req.(wire.ReleaseRequest); release || time.Since(granted) <= c.ttl*2/5 {
				return &sema.NotLeaderError{}
			}
			return apply()
		})
		time.Sleep(c.ttl * 2 / 5)
		end()
		if time.Sleep(c.ttl); !c.confirmed.Load().Equal(granted) {
			c.Errorf("the lock was renewed %v after its grant", c.confirmed.Load().Sub(granted))
		}
	})
}

func TestNothingIsRenewedAfterAFailedConfirmation(t *testing.T) {
	forEachLeaseCase(t, 6, func(c *leaseCase) {
		time.AfterFunc(2*c.ttl, c.occupy())
		c.state.Intercept(func(_ context.Context, req any, apply func() error) error {
			release, isRelease := req.(wire.ReleaseRequest)
			releaseByAttempt := isRelease && release.Token == 0
			if _, touch := req.(wire.TouchRequest); touch || releaseByAttempt {
				return sema.ErrDenied
			}
			return apply()
		})
		var err error
		if c.isolate {
			_, err = sema.Isolate(c.Context(), c.client, "job", "me", func(context.Context, sema.Info) (int, error) { return 0, nil },
				sema.IsolateOptions{Timeout: c.ttl})
		} else {
			_, err = c.client.Lock(c.Context(), "job", client.LockOptions{Timeout: c.ttl})
		}
		failed := time.Now()
		if time.Sleep(c.ttl); !errors.Is(err, sema.ErrDenied) || c.confirmed.Load().After(failed) {
			c.Errorf("the acquire returned %v, and its lock was renewed %v later", err, c.confirmed.Load().Sub(failed))
		}
	})
}
