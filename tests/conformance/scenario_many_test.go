//go:build linux

package conformance

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/semanode/sema/internal/testkit/proxy"
	"github.com/semanode/sema/tests/conformance/internal/nodes"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// manyLocks: one client acquires, renews and releases many locks at once. Responses are lost in each of these steps,
// and the leader dies during a renewal. If the client sends batches, the lost responses are those of batches.
func manyLocks(s *scene) {
	c := s.newClient()
	c.acquire(job, options{}).release() // lets the client detect what the nodes support
	locks := make([]*acquisition, c.burstSize())
	if s.driver.Supports(protocol.FeatureBurst) {
		locks = make([]*acquisition, 80) // more than a client has connections for
	}
	const name = "many"
	defer s.injectEverywhere(proxy.Fault{Responses: proxy.Delay, Latency: 200 * time.Millisecond})() // makes calls overlap

	// On a busy machine, acquires and releases may be too far apart to share a batch. Renewals recur until they do.
	lose := s.stallResults(name)
	for i := range locks {
		locks[i] = c.acquire(s.uniqueID(name), options{tryOnce: true, ttl: failoverTTL, checkEvery: time.Second})
	}
	lose(func() bool {
		return !slices.ContainsFunc(locks, func(a *acquisition) bool { return !closed(a.acquired) })
	})
	for _, a := range locks {
		a.awaitAcquired()
	}

	s.stallResults("")(func() bool { return false })
	s.must(s.cluster.Kill(s.ctx))
	s.awaitAllRenewed(locks)

	lose = s.stallResults("")
	for _, a := range locks {
		a.leave()
	}
	lose(func() bool { return !slices.ContainsFunc(locks, func(a *acquisition) bool { return !closed(a.ended) }) })
	for _, a := range locks {
		a.awaitOutcome(protocol.Released)
	}
}

// shortFaultOfManyRenewals: a client keeps all of its many locks although the renewals that it sends during a short time
// hang. If it sends batches, only those hang, as if a proxy blocked them. It then has more locks than it can renew singly.
func shortFaultOfManyRenewals(s *scene) {
	const (
		name      = "many"
		ttl       = 12 * time.Second
		faultTime = 2500 * time.Millisecond
		latency   = 400 * time.Millisecond // below the switch time
	)
	batches := s.driver.Supports(protocol.FeatureBatch)
	if batches {
		s.must(s.driver.LimitOpenFiles(64)) // leaves the client few connections for single renewals
	}
	c := s.newClient()
	count := c.burstSize()
	hang := proxy.Fault{Requests: proxy.Stall, Containing: name}
	if batches {
		count = 120
		hang.Containing = "POST /v1/batch"
	}
	c.acquire(job, options{}).release() // lets the client detect what the nodes support
	locks := c.hold(name, count, ttl)
	stalls := s.measureStalls()

	s.network().Inject(proxy.Fault{Responses: proxy.Delay, Latency: latency})
	faultEnd := sync.OnceValue(func() time.Time { return time.Now().Add(faultTime) })
	hang.Spare = func([]byte) bool { return time.Now().After(faultEnd()) }
	s.awaitHit(s.network().Inject(hang))
	s.sleep(time.Until(faultEnd()))
	s.network().Disconnect() // as a proxy does that gives up
	stalls.requireRenewed(locks...)

	s.network().Heal()
	stalls.releaseKept(locks...)
}

// stallResults stalls the responses of all nodes that contain a text or, if the client sends batches, their results.
// lose waits until a response is stalled or none can follow, and then drops all connections.
func (s *scene) stallResults(containing string) (lose func(over func() bool)) {
	if s.driver.Supports(protocol.FeatureBatch) {
		containing = `{"results":`
	}
	var faults []*proxy.Injection
	for _, n := range s.cluster.Nodes() {
		faults = append(faults, n.Proxy.Inject(proxy.Fault{Responses: proxy.Stall, Containing: containing}))
	}
	return func(over func() bool) {
		s.eventually(func(context.Context) error {
			if !over() && !anyHit(faults) {
				return errors.New("no response was stalled, or the client sends no batches although its driver has that feature")
			}
			return nil
		})
		for _, f := range faults {
			f.Disconnect()
			f.Heal()
		}
	}
}

// awaitAllRenewed is like [acquisition.awaitRenewed] for each lock, but polls only one at a time.
func (s *scene) awaitAllRenewed(locks []*acquisition) {
	now := s.clusterTime()
	for _, a := range locks {
		s.awaitLock(a.Name, "a renewal by "+a.ID, func(l nodes.Lock) bool {
			return len(l.Holders) == 1 && l.Holders[0].Token == a.token() && l.Holders[0].RenewedAt.After(now)
		})
	}
}

// clusterTime reads the cluster's clock.
func (s *scene) clusterTime() time.Time {
	marker := s.rival("clock").awaitAcquired()
	defer marker.release()
	return s.lockState(marker.Name).Holders[0].RenewedAt
}
