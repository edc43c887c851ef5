package testcluster

import (
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
)

func TestReplacedNodeIsPromotedAtMaximumRoundTripTime(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	const latency = 150 * time.Millisecond
	Run(t, Options{MinLatency: latency, MaxLatency: latency, ElectionTimeout: 3 * time.Second}, func(t *testing.T, c *Cluster) {
		id := c.Follower().ID()
		c.LoseDisk(id)
		c.Start(id) // fails the test unless the node becomes a voter
		c.Kill(c.Leader().ID())
		if _, err := c.Client().Acquire(t.Context(), "job", "owner", time.Minute); err != nil {
			t.Errorf("acquiring with the new member in the majority: %v", err)
		}
	})
}
