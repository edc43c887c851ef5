//go:build linux

package conformance

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/semanode/sema/internal/testkit/proxy"
	"github.com/semanode/sema/tests/conformance/internal/httpproxy"
	"github.com/semanode/sema/tests/conformance/internal/stall"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// In these scenarios a proxy returns the result of another request, which is the grant of another lock.

const (
	// twice covers a first try and its retry, which may use another transport.
	twice  = 2
	always = math.MaxInt
	// locksForBatches is more locks than a client with the feature "batch" renews singly.
	locksForBatches = 24
)

// substitute replaces the first results of the acquires and renewals of each owner.
func (s *scene) substitute(times int) *httpproxy.Substitution {
	node := s.cluster.Target()
	grant, err := node.Grant(s.ctx, s.uniqueID("foreign"), "foreign-owner")
	s.must(err)
	substitution, err := node.HTTPProxy.Substitute(times, grant)
	s.must(err)
	return substitution
}

// foreignGrant: a client does not take another request's grant for the result of a try, a wait or a burst of tries.
func foreignGrant(s *scene) {
	blocker := s.rival(job).awaitAcquired()
	s.foreignGrantForRefusal()

	c := s.open(s.driver, s.cluster.Endpoints())
	waiter := c.acquire(job, options{}).awaitQueued()
	s.sleep(time.Second) // so that the grant ends a long wait, which may have heartbeats
	substitution := s.substitute(twice)
	blocker.release()
	s.requireHolder(waiter.awaitAcquired())
	s.requireSubstituted(substitution)
	waiter.release()

	s.foreignGrantsInBurst(c)
}

// foreignGrantForRefusal tries to acquire a lock that is held. It repeats that until a result on the stream was replaced,
// if the client must use the stream. A driver that implements a try by canceling a wait gets no result to replace.
func (s *scene) foreignGrantForRefusal() {
	s.eventually(func(context.Context) error {
		c := s.newClient()
		substitution := s.substitute(twice)
		c.acquire(job, options{tryOnce: true}).leave().awaitOutcome(protocol.Busy)
		s.substitute(0) // ends the substitution
		if s.config.RequireHTTP2 && substitution.Hits(httpproxy.GRPC) == 0 {
			return errors.New("the client has not used its stream")
		}
		return nil
	})
}

// foreignGrantsInBurst repeats a burst until the results of a batch were replaced, if the client sends batches.
func (s *scene) foreignGrantsInBurst(c *client) {
	substitution := s.substitute(1)
	s.network().Inject(proxy.Fault{Responses: proxy.Delay, Latency: 200 * time.Millisecond}) // makes calls overlap
	s.eventually(func(context.Context) error {
		burst := c.hold("burst", c.burstSize(), longTTL)
		for _, a := range burst {
			s.requireHolder(a)
		}
		s.releaseAll(burst)
		if s.driver.Supports(protocol.FeatureBatch) && substitution.Hits(httpproxy.Batch) == 0 {
			return errors.New("the client has sent no batch of acquires")
		}
		return nil
	})
	s.requireSubstituted(substitution)
}

// foreignRenewal: holders repeat a renewal that gets another request's result. If all of their renewals get one, they
// report the loss.
func foreignRenewal(count int) func(*scene) {
	return func(s *scene) {
		c := s.newClient()
		c.acquire(job, options{}).release() // lets the client detect what the nodes support
		stalls := s.measureStalls()
		holders := c.hold("held", count, renewalTTL)

		substitution := s.substitute(twice)
		s.eventually(func(context.Context) error {
			if substitution.Hits(httpproxy.TouchAll) > 0 {
				return nil // this result looks like one from a cluster that was created again, so a loss is correct
			}
			stalls.requireKept(holders...)
			for _, a := range holders {
				if !substitution.Passed(a.Owner) {
					return fmt.Errorf("%s has not repeated its renewal", a.ID)
				}
			}
			return nil
		})
		s.requireSubstituted(substitution)
		if count > 1 && substitution.Hits(httpproxy.Batch) == 0 {
			stalls.failf(stall.Before(protocol.Now(), renewalTTL), "the client has sent no batch of renewals")
		}

		s.substitute(always)
		for _, a := range holders {
			a.awaitLost().leave()
		}
		for _, a := range holders {
			// The renewals have succeeded. A client may learn that from its release, or may send no release.
			a.awaitOutcome(protocol.Lost, protocol.Released)
			a.forceRelease()
		}
	}
}

// requireSubstituted requires that a result was replaced.
func (s *scene) requireSubstituted(substitution *httpproxy.Substitution) {
	if substitution.Total() == 0 {
		s.failf("the proxy has replaced no result")
	}
}
