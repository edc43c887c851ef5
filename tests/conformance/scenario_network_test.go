//go:build linux

package conformance

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/semanode/sema/internal/testkit/proxy"
	"github.com/semanode/sema/tests/conformance/internal/nodes"
	"github.com/semanode/sema/tests/conformance/protocol"
)

var (
	partition      = proxy.Fault{Requests: proxy.Stall, Responses: proxy.Stall}
	stallRequests  = proxy.Fault{Requests: proxy.Stall}
	stallResponses = proxy.Fault{Responses: proxy.Stall}
)

// marked is an owner that faults look for, so that they affect an acquire or its grant and not a handshake or a ping.
const marked = "marked-owner"

func onlyMarked(f proxy.Fault) proxy.Fault {
	f.Containing = marked
	return f
}

// network returns the proxy between the client under test and the target node.
func (s *scene) network() *proxy.Proxy { return s.cluster.Target().Proxy }

// dropStalled discards the stalled data with its connections, and heals the network.
func (s *scene) dropStalled() {
	s.network().Disconnect()
	s.network().Heal()
}

// stallGrant queues a marked waiter, lets the cluster grant it the lock, and stalls that response.
func (s *scene) stallGrant(opts options) *acquisition {
	opts.owner = marked
	blocker := s.rival(job).awaitAcquired()
	waiter := s.newClient().acquire(job, opts).awaitQueued()
	fault := s.network().Inject(onlyMarked(stallResponses))
	blocker.release()
	s.awaitHit(fault)
	return waiter
}

// lostAcquire: a single try whose request or response is lost is retried, and is not rejected by its own lock.
func lostAcquire(stall proxy.Fault) func(*scene) {
	return func(s *scene) {
		fault := s.network().Inject(onlyMarked(stall))
		a := s.newClient().acquire(job, options{tryOnce: true, owner: marked})
		s.awaitHit(fault)
		s.dropStalled()

		s.requireHolder(a.awaitAcquired())
		a.release()
	}
}

// lostGrant: a waiter whose grant is lost still gets the lock.
func lostGrant(s *scene) {
	waiter := s.stallGrant(options{})
	s.dropStalled()

	s.requireHolder(waiter.awaitAcquired())
	waiter.release()
}

// expiredGrant: a waiter does not use a grant that expired on its way. It may fail or wait again.
func expiredGrant(s *scene) {
	waiter := s.stallGrant(options{ttl: shortTTL / 2})
	waiter.exemptFromFIFO() // it has had its turn, so the rival may overtake it

	s.network().Inject(onlyMarked(stallRequests)) // each retry of the acquire would renew the grant
	rival := s.rival(job).awaitAcquired()
	s.network().Heal()

	s.eventually(func(context.Context) error {
		if !closed(waiter.acquired) && !closed(waiter.ended) && len(s.lockState(job).Queue) == 0 {
			return errors.New("the waiter has not reacted to the expired grant")
		}
		return nil
	})
	if closed(waiter.acquired) {
		s.failf("%s entered its block with an expired grant while %s held the lock", waiter.ID, rival.ID)
	}
	rival.release()
	waiter.leave()
}

// lostRelease: a release whose request or response is lost frees the lock and reports no loss.
func lostRelease(stall proxy.Fault) func(*scene) {
	return func(s *scene) {
		holder := s.newClient().acquire(job, options{}).awaitAcquired()
		fault := s.network().Inject(stall)
		holder.leave()
		if stall.Requests == proxy.Forward {
			s.awaitFree(job) // the retry must find the lock already released
		}
		s.awaitHit(fault)
		s.dropStalled()

		holder.awaitOutcome(protocol.Released)
	}
}

// slowResponses: concurrent calls of one client complete although every response of its node takes seconds.
func slowResponses(s *scene) {
	c := s.newClient()
	holder := c.acquire(job, options{}).awaitAcquired()
	const latency = 2500 * time.Millisecond // longer than a client waits before it tries another node
	fault := s.network().Inject(proxy.Fault{Responses: proxy.Delay, Latency: latency})

	others := make([]*acquisition, 4)
	for i := range others {
		others[i] = c.acquire(s.uniqueID("other"), options{})
	}
	for _, a := range others {
		s.requireHolder(a.awaitAcquired())
	}
	s.awaitHit(fault)
	s.network().Heal()

	for _, a := range append(others, holder) {
		a.release()
	}
}

// slowRenewals: a holder keeps its lock although every response takes a third of the TTL, or a quarter if the client
// reserves a third for its wind-down.
func slowRenewals(s *scene) {
	const latency = 8 * time.Second
	ttl := 3 * latency
	if hasLongWindDown(s.config) {
		ttl = 4 * latency
	}
	holder := s.newClient().acquire(job, options{ttl: ttl}).awaitAcquired()
	fault := s.network().Inject(proxy.Fault{Responses: proxy.Delay, Latency: latency})
	s.sleep(4*latency + time.Second) // outlasts the first lease and the second
	s.awaitHit(fault)
	s.network().Heal()

	if closed(holder.lost) {
		s.failf("%s lost a lock with a TTL of %v while responses took %v", holder.ID, ttl, latency)
	}
	holder.release()
}

// deadPooledConnections: the client's only endpoint is a load balancer. A burst leaves idle connections to a node that
// then hangs, while new connections work. The holder keeps its lock, and further calls succeed.
func deadPooledConnections(s *scene) {
	c := s.newClient()
	burst := make([]*acquisition, c.burstSize())
	s.network().Inject(onlyMarked(stallResponses)) // so that no request can reuse the connection of another
	for i := range burst {
		burst[i] = c.acquire(s.uniqueID("burst"), options{owner: marked})
	}
	for _, a := range burst {
		s.awaitLock(a.Name, "it held", func(l nodes.Lock) bool { return len(l.Holders) == 1 })
	}
	s.network().Heal()
	s.releaseAll(burst)
	holder := c.acquire(job, options{ttl: failoverTTL}).awaitAcquired()

	hang := partition
	hang.SpareNew = true
	fault := s.network().Inject(hang)
	holder.awaitRenewed()
	holder.release()
	c.acquire(job, options{}).release()
	s.awaitHit(fault)
}

// duplicatedAcquire: an acquire succeeds although a copy of its request reaches the node first.
func duplicatedAcquire(opts options) func(*scene) {
	opts.owner = marked
	return func(s *scene) {
		fault := s.network().Inject(onlyMarked(proxy.Fault{Requests: proxy.Duplicate}))
		a := s.newClient().acquire(job, opts)
		s.awaitHit(fault)
		s.network().Heal()

		s.requireHolder(a.awaitAcquired())
		a.release()
	}
}

// duplicatedResponse: a client does not take the copy of a grant for the response to a later request.
func duplicatedResponse(s *scene) {
	c := s.newClient()
	fault := s.network().Inject(onlyMarked(proxy.Fault{Responses: proxy.Duplicate}))
	holder := c.acquire(job, options{owner: marked})
	s.awaitHit(fault)
	s.network().Heal()
	holder.awaitAcquired()

	c.acquire(job, options{tryOnce: true}).leave().awaitOutcome(protocol.Busy)
	holder.release()
}

// replayedRequests: late copies of a finished acquire and its release neither take the lock nor free it.
func replayedRequests(s *scene) {
	s.newClient().acquire(job, options{tryOnce: true}).release()
	rival := s.rival(job).awaitAcquired()

	s.eventually(func(context.Context) error {
		// A response to a copy names the lock, its holder or the attempt. A response to a handshake does not.
		responses := string(s.network().Replay())
		if !strings.Contains(responses, job) && !strings.Contains(responses, rival.Owner) && !strings.Contains(responses, "attempt") {
			return errors.New("the node has not responded to the replayed requests")
		}
		return nil
	})
	s.sleep(stopDelay) // the copies on other connections may take longer

	s.requireHolder(rival)
	rival.release()
}
