//go:build linux

package conformance

import (
	"context"
	"fmt"
	"time"

	"github.com/semanode/sema/internal/testkit/proxy"
)

// balancedFollowerPaused: a waiter behind a load balancer keeps its queue position when its node freezes, although its
// probes reach another node, and although the balancer sends its next connection to the frozen node again.
func balancedFollowerPaused(s *scene) {
	blocker, first := s.queueBehindBalancer()
	second := s.rival(job).awaitQueued()
	stalls := s.measureStalls()
	moved := s.watchForMove()

	s.must(s.cluster.Pause(s.ctx))
	s.cluster.Balancer().Rotate(s.cluster.Target(), s.cluster.Nodes()[1:]...)

	stalls.requireServedFirst(moved, blocker, first, second)
}

// twoBalancersCutOff: a holder keeps its lock if both of its endpoints have connected it to a node that is cut off. With
// this TTL, that node returns an error on each connection before the client comes back to it.
func twoBalancersCutOff(s *scene) {
	stalls := s.measureStalls()
	for _, b := range s.cluster.Balancers() {
		b.Rotate(s.cluster.Target())
	}
	holder := s.open(s.driver, s.cluster.Endpoints()).hold(job, 1, failoverTTL)[0]

	all := s.cluster.Nodes()
	heal := s.cluster.Separate(s.cluster.Target())
	s.cluster.Balancer().Rotate(all[1], all[2])
	stalls.requireRenewed(holder)

	heal() // only renewals must leave a connection whose node still responds
	stalls.releaseKept(holder)
}

// queueBehindBalancer is like [scene.queueAtTarget], but moves the waiter's probes to the other nodes.
func (s *scene) queueBehindBalancer() (blocker, waiter *acquisition) {
	all := s.cluster.Nodes()
	s.eventually(func(context.Context) error {
		s.cluster.Balancer().Rotate(s.cluster.Target())
		blocker, waiter = s.queueAtTarget()
		s.sleep(probeTime)

		moved := s.watchForMove()
		s.cluster.Balancer().Rotate(all[1], all[2])
		s.network().Inject(proxy.Fault{AfterRequest: "GET /v1/get"}).Disconnect()
		s.sleep(probeTime)
		if !moved() {
			return nil
		}
		blocker.release()
		waiter.release()
		return fmt.Errorf("%s has left its node before the fault", waiter.ID)
	})
	return blocker, waiter
}

// balancedStandby: an idle waiter behind a load balancer causes few replicated commands.
func balancedStandby(s *scene) { s.requireCheapStandby(s.open(s.driver, s.cluster.Endpoints())) }

// bufferedStandby: the same holds behind a proxy that holds back each response until it is complete, and with it any
// heartbeat of the wait.
func bufferedStandby(s *scene) {
	s.requireCheapBufferedStandby(s.open(s.driver, s.cluster.Endpoints()))
}

// standbyAfterHeartbeats: it also holds if the client has received heartbeats from that endpoint before. The same
// happens after a rollback of the nodes.
func standbyAfterHeartbeats(s *scene) {
	c := s.open(s.driver, s.cluster.Endpoints())
	blocker := s.rival("earlier").awaitAcquired()
	waiter := c.acquire("earlier", options{}).awaitQueued()
	s.sleep(1500 * time.Millisecond)
	blocker.release()
	waiter.release()

	s.requireCheapBufferedStandby(c)
}

func (s *scene) requireCheapBufferedStandby(c *client) {
	proxy := s.cluster.Target().HTTPProxy
	proxy.Buffer()
	s.requireCheapStandby(c)
	if s.config.StartsWithHTTP1 && proxy.Buffered() == 0 {
		s.failf("the proxy has buffered no response")
	}
}

// requireCheapStandby queues a waiter, and requires that it causes few commands, keeps its position and gets the lock.
func (s *scene) requireCheapStandby(c *client) {
	blocker := s.rival(job).awaitAcquired()
	standby := c.acquire(job, options{}).awaitQueued()
	second := s.rival(job).awaitQueued()

	s.awaitFewCommands()

	blocker.release()
	standby.release()
	second.release()
}

// awaitFewCommands waits until the cluster has replicated at most 0.25 commands per second for 9 s. A client that repeats
// its wait after each 3 s of silence never meets that limit. A stall that rightly causes a retry only prolongs the wait.
func (s *scene) awaitFewCommands() {
	const (
		maxRate = 0.25
		period  = 9 * time.Second
	)
	type sample struct {
		requested time.Time
		commands  float64
	}
	var samples []sample
	s.eventually(func(ctx context.Context) error {
		s.sleep(time.Second) // reading the metrics is expensive
		requested := time.Now()
		commands, err := s.cluster.Commands(ctx)
		if err != nil {
			return err
		}
		samples = append(samples, sample{requested, commands})
		for _, start := range samples {
			elapsed := time.Since(start.requested)
			if elapsed >= period && commands-start.commands <= maxRate*elapsed.Seconds() {
				return nil
			}
		}
		return fmt.Errorf("an idle waiter caused %v replicated commands in %v, want at most %v per second",
			commands-samples[0].commands, time.Since(samples[0].requested).Round(time.Second), maxRate)
	})
}
