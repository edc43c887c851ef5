//go:build linux

package conformance

// minClockToken is the lowest number with the 16 digits of a clock token.
const minClockToken = 1e15

// clockTokens: a client reports, renews and releases large tokens exactly, whether it acquires at once or waits. The
// two tokens are adjacent, so any rounding changes at least one.
func clockTokens(s *scene) {
	c := s.newClient()
	holder := c.acquire(job, options{tryOnce: true}).awaitAcquired()
	s.requireHolder(holder)
	if holder.token() < minClockToken {
		s.failf("%s has token %d, want a clock token", holder.ID, holder.token())
	}
	waiter := c.acquire(job, options{ttl: failoverTTL}).awaitQueued()
	holder.release()

	waiter.awaitAcquired().awaitRenewed()
	s.sleep(stopDelay) // the release would cancel a renewal whose response is still in transit
	waiter.release()
}
