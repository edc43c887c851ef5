//go:build linux

package conformance

import (
	"context"
	"errors"
	"time"

	"github.com/semanode/sema/tests/conformance/protocol"
)

// In these scenarios a holder loses its lock. The history checks verify that it stopped relying on the lock before the
// rival acquired it.

// partitionedHolder: a holder that cannot reach the cluster reports the loss in its block and at the end of it.
func partitionedHolder(s *scene) {
	holder := s.newClient().acquire(job, options{ttl: shortTTL}).awaitAcquired()
	rival := s.rival(job)

	fault := s.network().Inject(partition)
	rival.awaitAcquired()
	holder.awaitLost()
	s.awaitHit(fault)
	s.network().Heal()

	holder.leave().awaitOutcome(protocol.Lost)
	rival.release()
}

// slewedClock: the same holds while NTP slows the holder's clock by a tenth, which is the most that Linux allows.
func slewedClock(s *scene) {
	const ppm = 100_000
	_, err := s.driver.Slew(s.ctx, ppm)
	s.must(err)

	partitionedHolder(s)

	lag, err := s.driver.Slew(s.ctx, 0)
	s.must(err)
	if want := shortTTL * ppm / 1e6 / 2; lag < want {
		s.failf("the client's clock fell behind by only %v, want at least %v", lag.Round(time.Millisecond), want)
	}
}

// pausedHolder: a holder that is stopped for longer than its TTL fails its first check after it continues.
func pausedHolder(s *scene) {
	s.pauseUntilLost(s.newClient().acquire(job, options{ttl: shortTTL}))
}

// pausedHolderSignal: the same holds for blocks that look only at the state of their signal. There are two, so that a
// driver can cover two ways to read that state.
func pausedHolderSignal(s *scene) {
	c := s.newClient()
	opts := options{ttl: shortTTL, block: protocol.BlockSignal}
	s.pauseUntilLost(c.acquire("a", opts), c.acquire("b", opts))
}

// pauseUntilLost pauses the driver until rivals hold the locks of all holders.
func (s *scene) pauseUntilLost(holders ...*acquisition) {
	for _, holder := range holders {
		holder.awaitAcquired()
		if !s.driver.Supports(protocol.FeatureInProcess) {
			s.t.Log("partly applicable: a paused client cannot stop another process, so only the report of the loss is checked")
			holder.update(func(o *observations) { o.excused = protocol.Now() })
		}
	}

	s.must(s.driver.Pause(s.ctx))
	var rivals []*acquisition
	for _, holder := range holders {
		rivals = append(rivals, s.rival(holder.Name).awaitAcquired())
	}
	s.must(s.driver.Resume())

	for _, holder := range holders {
		holder.awaitLost().leave().awaitOutcome(protocol.Lost)
	}
	s.releaseAll(rivals)
}

// resultDuringPartition: a block that has stopped after a loss gets its result although its release never arrives.
//
// The block of an intact lock ends first, and waits for its release for as long as the client is willing to. A client
// that does not wait after a loss therefore reports the two results in the opposite order.
func resultDuringPartition(s *scene) {
	c := s.newClient()
	intact := c.acquire("intact", options{}).awaitAcquired()
	holder := c.acquire(job, options{ttl: shortTTL}).awaitAcquired()
	fault := s.network().Inject(partition)
	holder.awaitLost()

	if s.driver.Supports(protocol.FeaturePromptLoss) {
		intact.leave()
		s.sleep(stopDelay)
	}
	holder.leave().awaitOutcome(protocol.Lost)
	if first := intact.observations().finished; first != 0 && first < holder.observations().finished {
		s.failf("%s got its result only after %s had stopped waiting for its release", holder.ID, intact.ID)
	}
	s.awaitHit(fault)
	s.network().Heal()

	intact.release()
	s.rival(job).release()
}

// releaseRetriedAfterLoss: the end of the block reports the loss even if the release is retried. A retry that finds
// the lock released does not prove that the first request released it.
func releaseRetriedAfterLoss(s *scene) {
	holder := s.newClient().acquire(job, options{ttl: shortTTL}).awaitAcquired()
	fault := s.network().Inject(partition)
	rival := s.rival(job).awaitAcquired()
	holder.awaitLost()

	renewals := fault.Hits()
	s.network().Disconnect() // the release must not queue behind a stalled renewal
	holder.leave()
	s.eventually(func(context.Context) error {
		if fault.Hits() == renewals && !closed(holder.ended) {
			return errors.New("the client has not sent its release")
		}
		return nil
	})
	s.dropStalled()

	holder.awaitOutcome(protocol.Lost)
	rival.release()
}

// forcedRelease: a holder reports the loss after an administrator releases its lock, and leaves the next holder alone.
func forcedRelease(s *scene) {
	holder := s.newClient().acquire(job, options{ttl: shortTTL}).awaitAcquired()
	holder.forceRelease()
	rival := s.rival(job).awaitAcquired()

	holder.awaitLost().leave().awaitOutcome(protocol.Lost)
	s.requireHolder(rival)
	rival.release()
}
