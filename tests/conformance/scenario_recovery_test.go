//go:build linux

package conformance

import (
	"context"
	"flag"
	"time"

	"github.com/semanode/sema/internal/testkit/proxy"
	"github.com/semanode/sema/tests/conformance/internal/nodes"
)

var allRecoveries = flag.Bool("all-recoveries", false, "run the Recovery scenarios for every fault and route, "+
	"instead of only for a cut-off node behind a load balancer")

const (
	// detourCycles is how many lock cycles after a fault may still go to the faulty node. A client can have a stream
	// and a pool of connections to it, and detects the fault on each separately.
	detourCycles = 3
	// directCycles is the number of further cycles, none of which may go there.
	directCycles = 10
)

// recoveryScenarios returns a scenario for each fault, each role of the faulty node, and each route to the cluster,
// and one for a node that slows down first.
func recoveryScenarios() (all []scenario) {
	faults := []struct {
		name   string
		inject func(*nodes.Cluster, context.Context) error
	}{
		{"CutOff", (*nodes.Cluster).CutOff},
		{"Paused", (*nodes.Cluster).Pause},
		{"Killed", (*nodes.Cluster).Kill},
	}
	for _, fault := range faults {
		for roleName, role := range map[string]nodes.Role{"Leader": nodes.Leader, "Follower": nodes.Follower} {
			name := roleName + fault.name
			run := recovery(role, fault.inject)
			if *allRecoveries || fault.name == "CutOff" {
				all = append(all, scenario{name: "RecoveryBalanced" + name, run: run, target: role, cluster: balanced})
			}
			if *allRecoveries {
				all = append(all, scenario{name: "Recovery" + name, run: run, target: role})
			}
		}
	}
	if *allRecoveries {
		all = append(all, scenario{name: "RecoveryAfterSlowdown", run: recoveryAfterSlowdown, target: nodes.Follower, cluster: balanced})
	}
	return all
}

// recovery: while the client's node stays faulty, new acquires succeed and stop going to that node. A load balancer
// behaves like one with health checks: it keeps its connections to the node, but forwards no new ones to it.
func recovery(role nodes.Role, inject func(*nodes.Cluster, context.Context) error) func(*scene) {
	return func(s *scene) {
		all := s.cluster.Nodes()
		behindBalancer := len(s.cluster.Balancers()) > 0
		c := s.open(s.driver, s.cluster.Endpoints())
		if behindBalancer {
			s.cluster.Balancer().Rotate(s.cluster.Target())
			c.fillConnectionPool()
		} else if role == nodes.Leader { // only an unused client is certain to start at a follower
			c.fillConnectionPool()
		}

		s.must(inject(s.cluster, s.ctx))
		if behindBalancer {
			s.cluster.Balancer().Rotate(all[1], all[2])
		}
		s.rival(job).release() // the majority has a leader
		c.requireRecovery(200 * time.Millisecond)
	}
}

// recoveryAfterSlowdown: a client that has left a node does not return to it once responses are fast again. The Python
// client has connections that it does not use for 5 s after a slow response.
func recoveryAfterSlowdown(s *scene) {
	all := s.cluster.Nodes()
	s.cluster.Balancer().Rotate(s.cluster.Target())
	c := s.open(s.driver, s.cluster.Endpoints())
	holder := c.acquire(job, options{}).awaitAcquired()
	s.sleep(time.Second) // Python no longer releases on the connection of the acquire

	slow := s.network().Inject(proxy.Fault{Responses: proxy.Delay, Latency: 200 * time.Millisecond})
	holder.release()
	s.awaitHit(slow)

	s.cluster.Separate(s.cluster.Target())
	s.cluster.Balancer().Rotate(all[1], all[2])
	c.requireRecovery(500 * time.Millisecond)
}

// requireRecovery runs lock cycles with a pause after each. All must succeed, and the client must leave the target.
func (c *client) requireRecovery(pause time.Duration) {
	s := c.scene
	behindBalancer := len(s.cluster.Balancers()) > 0
	// A new process has only the order of its endpoints to go by.
	canAvoidNode := behindBalancer || !s.config.ProcessPerLock
	// Behind a load balancer, a client may use new connections for a while, and has no sign of the fault until it uses an
	// old one. The count of cycles then starts there.
	mayBeUnaware := behindBalancer
	start := 0
	for cycle := 0; cycle < start+detourCycles+directCycles; cycle++ {
		reachedTarget := c.cycleReachesTarget(cycle)
		if reachedTarget && mayBeUnaware {
			mayBeUnaware = false
			start = cycle
		}
		if reachedTarget && canAvoidNode && cycle >= start+detourCycles {
			s.failf("acquire %d after the fault still went to the faulty node", cycle+1)
		}
		s.sleep(pause)
	}
}

// cycleReachesTarget acquires and releases a lock, and reports whether a try of the acquire went to the target.
func (c *client) cycleReachesTarget(cycle int) bool {
	s := c.scene
	owner := s.uniqueID("next") + ".owner"
	reachedTarget := watchRequests(owner, s.cluster.Target())
	reachedOthers := watchRequests(owner, s.cluster.Nodes()[1:]...)
	c.acquire(job, options{owner: owner, tryOnce: cycle%2 == 1}).release()
	if !reachedOthers() {
		s.failf("acquire %d after the fault succeeded, but no proxy of a working node saw it", cycle+1)
	}
	return reachedTarget()
}

// fillConnectionPool makes the client open all the connections that a busy program would have.
func (c *client) fillConnectionPool() {
	s := c.scene
	s.releaseAll(c.hold("warm-up", c.burstSize(), longTTL))
	if s.config.RequireHTTP2 {
		c.warmUp()
	}
}
