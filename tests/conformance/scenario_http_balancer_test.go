//go:build linux

package conformance

import (
	"context"
	"fmt"
	"time"

	"github.com/semanode/sema/internal/testkit/proxy"
	"github.com/semanode/sema/tests/conformance/internal/nodes"
)

// In these scenarios the only endpoint is an HTTP load balancer. Neither its handshake nor a response to another request
// shows that the node behind a stream is alive.

// limitedRate is the number of requests per second that all clients with limitedToken may send together.
const limitedRate = 2

var limitedToken = nodes.NewAccessToken()

// httpBalancerFollowerPaused: a waiter keeps its queue position and a holder its lock when their node freezes, although
// the balancer keeps their streams open and forwards other requests on the same connections to working nodes.
func httpBalancerFollowerPaused(s *scene) {
	const ttl = 12 * time.Second // the first renewal follows the fault
	all := s.cluster.Nodes()
	target := s.cluster.Target()
	s.cluster.HTTPBalancer().Rotate(target)
	blocker, first, second := s.settleAtTarget()
	c := s.newClient()
	stalls := s.measureStalls()
	holder := c.hold("held", 1, ttl)[0]
	moved := s.watchForMove()

	// The target is last, so that the health check removes it before a separate probe can reveal the fault by chance.
	s.cluster.HTTPBalancer().Rotate(all[1], all[2], target)
	s.must(s.cluster.Pause(s.ctx))

	s.eventually(func(context.Context) error { // a stall can excuse a lost position, but not a waiter that hangs
		if !moved() {
			return fmt.Errorf("%s has not left the frozen node", first.ID)
		}
		return nil
	})
	s.concurrently(
		func() { stalls.requireServedFirst(moved, blocker, first, second) },
		func() { stalls.requireRenewed(holder) },
	)
	stalls.releaseKept(holder)
}

// httpBalancerSlowNode: new clients get a free lock and a busy one although every response is late. The balancer accepts
// a new connection at once, which must not make a client abandon the one on which its response is about to arrive.
func httpBalancerSlowNode(s *scene) {
	const latency = 1500 * time.Millisecond // longer than a client waits before it opens another connection
	blocker := s.rival(job).awaitAcquired()
	fault := s.network().Inject(proxy.Fault{Responses: proxy.Delay, Latency: latency})

	holder := s.open(s.driver, s.cluster.Endpoints()).acquire("free", options{})
	waiter := s.open(s.driver, s.cluster.Endpoints()).acquire(job, options{}).awaitQueued()
	s.requireHolder(holder.awaitAcquired())
	blocker.release()
	s.requireHolder(waiter.awaitAcquired())
	s.awaitHit(fault)
	fault.Heal()

	holder.release()
	waiter.release()
}

// httpBalancerRateLimit: waiters do not use up the request rate of their identity, although together they probe more
// often than it allows. Each has its own client, because the waiters of one client can share their probes.
func httpBalancerRateLimit(s *scene) {
	blocker := s.rival(job).awaitAcquired()
	waiters := make([]*acquisition, 2*limitedRate+1)
	for i := range waiters {
		c := s.openWithToken(s.driver, s.cluster.Endpoints(), limitedToken)
		if s.config.RequireHTTP2 {
			c.warmUp()
		}
		waiters[i] = c.acquire(job, options{}).awaitQueued()
	}
	s.sleep(probeTime)

	s.awaitUnusedRate(waiters)

	blocker.release()
	s.releaseAll(waiters)
}

// awaitUnusedRate waits until the waiters have left the rate of limitedToken unused for 3 s, which never happens if their
// probes count. A stall that rightly causes a retry only prolongs the wait.
func (s *scene) awaitUnusedRate(waiters []*acquisition) {
	const (
		seconds = 3
		want    = seconds * limitedRate
	)
	node := s.cluster.Target()
	_, err := node.ExhaustRate(s.ctx, limitedToken)
	s.must(err)
	s.eventually(func(ctx context.Context) error {
		s.requireQueue(seconds*time.Second, waiters...)
		unused, err := node.ExhaustRate(ctx, limitedToken)
		if err == nil && unused < want {
			return fmt.Errorf("%d idle waiters left their identity %d of %d requests", len(waiters), unused, want)
		}
		return err
	})
}
