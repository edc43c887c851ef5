//go:build linux

package conformance

import (
	"context"
	"fmt"
	"time"

	"github.com/semanode/sema/conformance/internal/nodes"
	"github.com/semanode/sema/conformance/internal/poll"
)

const (
	// failoverTTL lets a holder renew while the scenario runs, and leaves ample time for an election.
	failoverTTL = 30 * time.Second
	// abandonedAfter exceeds the time for which the cluster keeps the queue position of a waiter that has vanished.
	abandonedAfter = 15 * time.Second
	// longWait exceeds the 20 s after which the Python client replaces its pending request with a new one.
	longWait = 22 * time.Second
)

// nodeFailure: when the client's node fails, a holder keeps its lock and a waiter keeps its queue position.
func nodeFailure(inject func(*nodes.Cluster, context.Context) error) func(*scene) {
	return func(s *scene) {
		blocker, first := s.queueAtTarget()
		second := s.rival(job).awaitQueued()
		holder := s.newClient().acquire("other", options{ttl: failoverTTL}).awaitAcquired()

		s.must(inject(s.cluster, s.ctx))
		s.concurrently(holder.awaitRenewed, func() { s.requireQueue(abandonedAfter, first, second) })

		holder.release()
		blocker.release()
		first.release()
		second.release()
	}
}

// queueAtTarget returns a holder, and a waiter whose request is pending at the target, so that a fault cannot miss it.
// A client rightly leaves a first endpoint that is slow to respond, so a busy machine may need several clients.
func (s *scene) queueAtTarget() (blocker, waiter *acquisition) {
	const timeToArrive = 3 * time.Second // a client may send a short request before the one that waits
	s.eventually(func(ctx context.Context) error {
		blocker = s.rival(job).awaitAcquired()
		waiter = s.newClient().acquire(job, options{}).awaitQueued()
		ctx, cancel := context.WithTimeout(ctx, timeToArrive)
		defer cancel()
		err := poll.Until(ctx, func(ctx context.Context) error {
			status, err := s.cluster.Target().Status(ctx)
			if err == nil && status.Waiting == 0 {
				return fmt.Errorf("%s does not wait at its first endpoint, so the fault would miss it", waiter.ID)
			}
			return err
		})
		if err != nil {
			blocker.release()
			waiter.release()
		}
		return err
	})
	return blocker, waiter
}

// fullNode: a waiter keeps its queue position while its node rejects new waiters, even if it has to reconnect.
func fullNode(s *scene) {
	blocker := s.rival(job).awaitAcquired()
	first := s.newClient().acquire(job, options{}).awaitQueued()
	second := s.rival(job).awaitQueued()

	s.must(s.cluster.Fill(s.ctx))
	s.requireQueue(longWait, first, second)
	s.eventually(func(context.Context) error { // the client may be between two connections
		if s.network().Disconnect() == 0 {
			return fmt.Errorf("%s has no connection to its node", first.ID)
		}
		return nil
	})

	blocker.release()
	first.release()
	second.release()
}
