//go:build linux

package conformance

import (
	"time"

	"github.com/semanode/sema/tests/conformance/internal/nodes"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// In these scenarios a program gives up an acquire or a watch. The leak check verifies that nothing stays locked.

const cancelRounds = 12

// cancelAtRandom cancels acquires at random moments around their grant, both for a free lock and in the queue.
func cancelAtRandom(atLeast time.Duration) func(*scene) {
	return func(s *scene) {
		c := s.newClient()
		interrupted := 0
		settle := func(a *acquisition) {
			a.awaitOutcome(protocol.Canceled, protocol.Aborted, protocol.Released)
			switch aborted := a.observations().ended.Outcome == protocol.Aborted; {
			case !aborted && !closed(a.acquired):
				interrupted++
			case atLeast == 0:
			case aborted: // the block has started, so the lock must still be there, but its token is unknown
				held := s.awaitLock(a.Name, "one holder", func(l nodes.Lock) bool { return len(l.Holders) == 1 })
				s.must(s.cluster.Observer().ForceRelease(s.ctx, a.Name, held.Holders[0].Token))
			default:
				a.forceRelease() // the block has started, so the minimum hold time rightly applies
			}
		}
		// Whether a cancellation arrives in time is a race, so the rounds continue until one has.
		needsExtraRound := func(round int) bool { return interrupted == 0 && round < 20*cancelRounds }
		for round := 0; round < cancelRounds || needsExtraRound(round); round++ {
			// Each round doubles the window, or starts over, to cover both fast and busy machines.
			window := time.Millisecond << (round % 6)

			direct := c.acquire(s.uniqueID(job), options{atLeast: atLeast})
			s.sleep(s.random(window))
			settle(direct.cancel())

			blocker := s.rival(s.uniqueID(job)).awaitAcquired()
			queued := c.acquire(blocker.Name, options{atLeast: atLeast}).awaitQueued()
			releaseDelay := s.random(window)
			cancelDelay := s.random(window)
			s.concurrently(
				func() { s.sleep(releaseDelay); blocker.release() },
				func() { s.sleep(cancelDelay); queued.cancel() },
			)
			settle(queued)
		}
		if interrupted == 0 {
			s.failf("no cancellation arrived before its block started")
		}
	}
}

// cancelDuringGrant cancels a waiter with a minimum hold time after the cluster has granted it the lock and before the
// response arrives.
func cancelDuringGrant(s *scene) {
	waiter := s.stallGrant(options{atLeast: longTTL})
	waiter.cancel().awaitOutcome(protocol.Canceled)
	s.network().Heal()
}

// closeWatchDuringRead: closing a watch ends a read that waits for a change, and the client remains usable.
func closeWatchDuringRead(s *scene) {
	c := s.newClient()
	s.must(c.driver.Watch(s.ctx, c.id))
	c.acquire(job, options{}).release()
}

// waitExpiresAtRandom releases a lock at about the moment at which its waiter gives up.
func waitExpiresAtRandom(s *scene) {
	const wait, window = 300 * time.Millisecond, 60 * time.Millisecond
	c := s.newClient()
	for round := range cancelRounds {
		blocker := s.rival(s.uniqueID(job)).awaitAcquired()
		waiter := c.acquire(blocker.Name, options{wait: wait}).leave()
		if round == 0 {
			waiter.awaitOutcome(protocol.Busy, protocol.Unavailable) // proves that the wait does expire
		} else {
			s.sleep(wait - window/2 + s.random(window))
		}
		blocker.release()
		waiter.awaitOutcome(protocol.Released, protocol.Busy, protocol.Unavailable)
	}
}
