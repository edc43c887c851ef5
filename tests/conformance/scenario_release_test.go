//go:build linux

package conformance

import (
	"context"
	"errors"
	"fmt"

	"github.com/semanode/sema/tests/conformance/protocol"
)

// releaseStopsWork: work that outlives its block and obeys the lock is stopped before the next holder starts, even if the
// response to the release is late. The history checks count that work up to its last successful check.
func releaseStopsWork(s *scene) {
	holder := s.newClient().acquire(job, options{block: protocol.BlockBackground}).awaitAcquired()
	rival := s.rival(job).awaitQueued()

	fault := s.network().Inject(stallResponses)
	holder.leave()
	rival.awaitAcquired()
	s.sleep(stopDelay)
	s.awaitHit(fault)
	s.network().Heal()

	holder.await(holder.ended, "stop its background work").awaitOutcome(protocol.Released)
	rival.release()
}

// shutdown: the client's documented shutdown sequence notifies the block, waits for it and then releases the lock, so
// that a standby does not have to wait for the TTL.
func shutdown(s *scene) {
	holder := s.newClient().acquire(job, options{block: protocol.BlockGraceful}).awaitAcquired()
	standby := s.rival(job).awaitQueued()

	s.must(s.driver.Shutdown())
	holder.await(holder.stopping, "report the shutdown")
	s.sleep(stopDelay)
	if closed(s.driver.Exited()) {
		s.failf("the shutdown did not wait for the block of %s", holder.ID)
	}
	s.requireHolder(holder)

	holder.leave().awaitOutcome(protocol.Released, protocol.Canceled, protocol.Lost)
	s.eventually(func(ctx context.Context) error {
		if !closed(s.driver.Exited()) {
			return errors.New("the shutdown has not finished")
		}
		cause, err := s.cluster.Observer().EndCause(ctx, holder.token())
		if err == nil && cause != "released" {
			return fmt.Errorf("after the shutdown, the lock of %s is %q, want it released", holder.ID, cause)
		}
		return err
	})
	s.requireSuccessor(holder, standby)
}
