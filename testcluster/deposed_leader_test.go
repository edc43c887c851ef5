package testcluster

import (
	"errors"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testkit/memnet"
)

// A leader with a stalled disk learns of a new term from one follower, while the other follower is
// still in the old term. The old leader must stop its heartbeats, which would keep that follower from
// voting until the watchdog stops the leader.
func TestDeposedLeaderWithStalledDiskStopsHeartbeats(t *testing.T) {
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		leader := c.Follower().Leader().ID
		others := c.others(leader)
		c.Eventually("every follower has the leader", func() error {
			for _, id := range others {
				if c.Node(id).Leader().ID != leader {
					return errNotTried
				}
			}
			return nil
		})
		apart := partitioned(others[:1], others[1:])
		lift := c.net.Impose(&memnet.Rule{Refuse: true, Match: apart})
		c.net.ResetDialled(apart)
		old := c.Node(leader)
		c.machine(leader).disk.Stall()
		defer c.machine(leader).disk.Unstall()
		go func() { _, _ = old.Client().Acquire(t.Context(), "a", "owner", time.Second) }() // blocks the leader in a write
		<-time.After(50 * time.Millisecond)
		// Start a new term that the other follower cannot learn of.
		go func() { _, _ = old.Client().TransferLeadership(t.Context(), others[0]) }()
		c.Eventually("the next term has begun", func() error {
			if nodeStatus(c.Node(others[0])).Term == nodeStatus(c.Node(others[1])).Term {
				return errors.New("the followers are in the same term")
			}
			return nil
		})
		<-time.After(200 * time.Millisecond)
		lift()
		began := time.Now()
		c.Eventually("another node is the leader", func() error {
			for _, id := range others {
				if c.Node(id).IsLeader() {
					return nil
				}
			}
			return errors.New("no new leader")
		})
		if took := time.Since(began); took > 7*time.Second {
			t.Errorf("the election took %v, want it well before the old leader's watchdog fires", took)
		}
	})
}
