package testcluster

import (
	"errors"
	"testing"

	"github.com/semanode/sema/internal/testkit/memnet"
	"github.com/semanode/sema/internal/testutil"
)

// A leader that no other node can connect to transfers leadership. Otherwise it could lead indefinitely
// without serving any request.
func TestLeaderBehindFirewallTransfersLeadership(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		leader := c.Follower().Leader().ID
		inward := func(_, to string) bool { return to == leader }
		lift := c.net.Impose(&memnet.Rule{Refuse: true, Match: inward})
		defer lift()
		c.net.ResetDialled(inward)
		c.Eventually("another node is the leader", func() error {
			if l := c.currentLeader(); l == nil || l.ID() == leader {
				return errors.New("no new leader")
			}
			return nil
		})
		if took := c.Elapsed(); took > ServesWithin(c.opts.ElectionTimeout) {
			t.Errorf("the transfer completed only after %v", took)
		}
	})
}
