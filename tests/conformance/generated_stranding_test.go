//go:build linux

package conformance

import (
	"bytes"
	"sync/atomic"
	"time"

	"github.com/semanode/sema/internal/testkit/proxy"
	"github.com/semanode/sema/tests/conformance/internal/judge"
	"github.com/semanode/sema/tests/conformance/internal/schedule"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// overlapSlack is the least time between the delayed response to a renewal and the end of the lease that it extends.
const overlapSlack = 500 * time.Millisecond

func (s *subject) runStrandings() {
	var all []func()
	for i, plan := range s.run.schedule.Strandings {
		// On a shared connection, one stalled renewal would block those of the other holders.
		endpoints := s.endpointsFrom(i%schedule.Nodes, i >= schedule.Nodes)
		all = append(all, func() { s.strand(s.open(s.driver, endpoints), s.lockName("stranded", i), plan) })
	}
	s.concurrently(all...)
}

// strand delays the responses to one holder, and stalls its renewals from a given lease on. The history checks then
// verify that it stopped before its rival started. A client that bypassed the proxies would keep the rival waiting.
//
// The proxies count renewals, because a timed partition would let further tries through. Those would extend the lock in
// the cluster, and hide a lease that starts too late.
func (s *subject) strand(c *client, name string, plan schedule.Stranding) {
	if plan.Warm {
		for range 2 {
			c.acquire(s.uniqueID(s.config.Name+"/warm-up"), options{tryOnce: true}).leave().awaitEnded()
		}
	}
	var renewals atomic.Int64 // how many more may pass
	renewals.Store(1)         // confirms a late grant
	defer s.injectEverywhere(proxy.Fault{Requests: proxy.Stall, Containing: name, Spare: func(request []byte) bool {
		acquireOrRead := bytes.Contains(request, []byte(marked)) || bytes.HasPrefix(request, []byte("GET "))
		return acquireOrRead || renewals.Add(-1) >= 0
	}})()
	delay := proxy.Fault{Responses: proxy.Delay, Latency: plan.Latency, AfterRequest: name}
	opts := options{ttl: plan.TTL, owner: marked}
	if s.driver.Supports(protocol.FeatureWindDown) && !hasLongWindDown(s.config) {
		opts.windDown = time.Millisecond // the default would hide a lease that starts only slightly too late
	}

	var holder *acquisition
	switch plan.Lease {
	case schedule.Overlapped:
		lease := s.overlappedLease(plan.TTL)
		opts.windDown = lease.WindDown
		delay.Latency = min(plan.Latency, lease.Budget()-overlapSlack)
		holder = c.acquire(name, opts)
		holder.awaitEntry(plan.TTL)
		defer s.injectEverywhere(delay)()
	case schedule.Waited:
		blocker := s.rival(name).awaitAcquired()
		holder = c.acquire(name, opts).awaitQueued().exemptFromFIFO()
		s.sleep(plan.TTL / 3)
		defer s.injectEverywhere(delay)()
		blocker.release()
	default:
		defer s.injectEverywhere(delay)()
		holder = c.acquire(name, opts)
	}
	defer holder.leave()

	reached := holder.awaitEntry(plan.TTL) // the client may have given up on the only renewal that could pass
	if plan.Lease == schedule.Overlapped {
		s.record(finding{property: overlap, applies: func(judge.Measurements) bool { return holder.outlivedFirstLease() }})
	} else {
		s.record(finding{property: leaseStart, applies: func(judge.Measurements) bool { return reached }})
	}
	if !reached {
		if *explain {
			s.t.Logf("seed %d: %s did not enter its block %s", s.run.seed, name, holder.observations().ended.Error)
		}
		return
	}
	if plan.Lease == schedule.Renewed || plan.Lease == schedule.Overlapped {
		renewals.Store(1)
	} else {
		renewals.Store(0)
	}
	rival := s.rival(name).awaitAcquired()
	s.sleep(stopDelay) // time for the holder to check its lock again
	rival.release()
	s.record(finding{property: safety})
}

// awaitEntry waits for the start of the block for a limited time, and reports whether it has started.
func (a *acquisition) awaitEntry(limit time.Duration) bool {
	select {
	case <-a.acquired:
	case <-a.ended:
	case <-time.After(limit):
	}
	return closed(a.acquired)
}

// overlappedLease returns a lease whose budget exceeds the renewal interval, which a long wind-down would prevent.
func (s *subject) overlappedLease(ttl time.Duration) judge.Lease {
	lease := judge.Lease{TTL: ttl, WindDown: s.config.DefaultWindDown(ttl), DriftMargin: s.config.DriftMargin(ttl)}
	if hasLongWindDown(s.config) {
		lease.WindDown = schedule.MinWindDown
	}
	return lease
}

// outlivedFirstLease reports whether the block relied on a renewal. The acquisition must have ended.
func (a *acquisition) outlivedFirstLease() bool {
	o := a.observations()
	return o.ended.Confirmed > o.acquired.At+a.TTL-a.WindDown
}

// injectEverywhere applies a fault to the proxies of all nodes.
func (s *scene) injectEverywhere(f proxy.Fault) (heal func()) {
	var injections []*proxy.Injection
	for _, n := range s.cluster.Nodes() {
		injections = append(injections, n.Proxy.Inject(f))
	}
	return func() {
		for _, in := range injections {
			in.Heal()
		}
	}
}
