//go:build linux

package conformance

import (
	"time"

	"github.com/semanode/sema/tests/conformance/protocol"
)

// lockAcrossSteps: one process acquires and detaches locks, and another resumes them.
func lockAcrossSteps(s *scene) {
	first := s.newClient()
	second := s.newClientIn(s.startDriver())

	released := first.detach("released", longTTL)
	s.must(s.cluster.Observer().Release(s.ctx, released.Name, released.token()))
	second.requireNoResume(released)

	abandoned := first.detach("abandoned", failoverTTL)
	second.resume(abandoned).release()

	grant := first.detach(job, failoverTTL)
	rival := s.rival(job).awaitQueued() // reclaims the lock if it ever expires
	step := second.resume(grant).awaitAcquired()
	s.must(s.cluster.Kill(s.ctx))
	s.requireHolder(step) // waits for the failover
	s.sleep(failoverTTL + time.Second)
	step.release()
	s.requireHolder(grant)

	step = second.resume(grant).awaitAcquired()
	step.revoke(0)
	step.awaitLost().leave().awaitOutcome(protocol.Lost)
	if ended := step.observations().ended; ended.Reason != protocol.Revoked {
		s.failf("%s was stopped with the reason %q, want %q: %s", step.ID, ended.Reason, protocol.Revoked, ended.Error)
	}
	s.requireHolder(grant)

	s.must(s.cluster.Observer().Release(s.ctx, job, grant.token()))
	rival.awaitAcquired()
	second.requireNoResume(grant)
	s.requireSuccessor(step, rival)

	s.rival(abandoned.Name).release() // succeeds only if both clients have stopped renewing
}

// detach acquires a lock, and waits until the client has detached it.
func (c *client) detach(name string, ttl time.Duration) *acquisition {
	grant := c.acquire(name, options{ttl: ttl, block: protocol.BlockDetaching})
	grant.awaitAcquired().awaitOutcome(protocol.Released)
	return grant
}

// resume starts a step under a detached lock, and returns without waiting for it.
func (c *client) resume(grant *acquisition) *acquisition {
	return c.acquire(grant.Name, options{resume: grant.token()})
}

// requireNoResume requires that the client reports a loss instead of starting a step.
func (c *client) requireNoResume(grant *acquisition) {
	step := c.resume(grant).leave().awaitEnded()
	if closed(step.acquired) {
		c.scene.failf("%s entered its block after the release of token %d", step.ID, grant.token())
	}
	step.awaitOutcome(protocol.Lost)
}
