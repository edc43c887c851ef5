//go:build linux

package conformance

import (
	"time"

	"github.com/semanode/sema/tests/conformance/protocol"
)

const (
	// revocationTTL leaves a block 8 s to stop after the renewal that reports the revocation.
	revocationTTL = 12 * time.Second
	// stopDelay is how long a notified block continues, which exposes a client that releases the lock too early.
	stopDelay = 300 * time.Millisecond
)

// maximumHold: the client stops the block at its maximum hold time, long before the first renewal is due.
func maximumHold(s *scene) {
	holder := s.newClient().acquire(job, options{atMost: shortTTL}).awaitAcquired()
	s.requireHandover(holder, s.rival(job), protocol.Maximum)
}

// revocation: the client stops the block at its next renewal, whether the cluster accepts that renewal or rejects it.
func revocation(grace time.Duration) func(*scene) {
	return func(s *scene) {
		holder := s.newClient().acquire(job, options{ttl: revocationTTL}).awaitAcquired()
		rival := s.rival(job).awaitQueued()
		holder.revoke(grace)
		s.requireHandover(holder, rival, protocol.Revoked)
	}
}

// revocationDuringPartition: a holder that never learns of its revocation keeps its whole lease.
func revocationDuringPartition(s *scene) {
	holder := s.newClient().acquire(job, options{ttl: shortTTL}).awaitAcquired()
	rival := s.rival(job)

	fault := s.network().Inject(partition)
	holder.revoke(0)
	rival.awaitAcquired()
	holder.awaitLost()
	s.awaitHit(fault)
	s.network().Heal()

	holder.leave().awaitOutcome(protocol.Lost)
	rival.release()
}

// requireHandover requires that the holder is stopped for the given reason, and that the rival's block starts only
// after the holder's has ended. The history checks would count the holder's block only up to its last successful check.
func (s *scene) requireHandover(holder, rival *acquisition, reason protocol.Reason) {
	holder.awaitLost()
	s.sleep(stopDelay)
	holder.leave().awaitOutcome(protocol.Lost)
	ended := holder.observations().ended
	if ended.Reason != reason {
		s.failf("%s was stopped with the reason %q, want %q: %s", holder.ID, ended.Reason, reason, ended.Error)
	}
	s.requireSuccessor(holder, rival)
}

// requireSuccessor requires that the rival's block starts after the holder's has ended, and releases the rival.
func (s *scene) requireSuccessor(holder, rival *acquisition) {
	ended := holder.observations().ended
	if overlap := ended.At - rival.awaitAcquired().observations().acquired.At; overlap > 0 {
		s.failf("%s ran for %v after %s had acquired the lock", holder.ID, overlap.Duration(), rival.ID)
	}
	rival.release()
}
