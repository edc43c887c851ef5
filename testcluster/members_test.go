package testcluster_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/testcluster"
)

// A partitioned leader appends a removal that is never committed. It must not report the node as
// removed, because the next leader does not have that entry.
func TestUncommittedRemovalIsNotReported(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, testcluster.Options{ElectionTimeout: 5 * time.Second}, func(t *testing.T, c *testcluster.Cluster) {
		leader := c.Leader().ID()
		operator := c.ClientOf(leader)
		expectService(t, operator.Client)
		gone := others(c, leader)[0]
		c.Partition([]string{leader, operator.Name}, others(c, leader))
		for range 3 {
			ctx, cancel := within(500 * time.Millisecond)
			err := operator.RemoveNode(ctx, gone, true)
			cancel()
			if err == nil || errors.Is(err, sema.ErrNotFound) {
				t.Errorf("removing %s through a partitioned leader returned %v, want a failure", gone, err)
			}
		}
		awaitOtherLeader(c, leader)
		c.Heal()
		expectService(t, operator.Client)
		st, err := c.Leader().Backend().Status(t.Context(), wire.StatusRequest{})
		if err != nil || len(st.Nodes) != 3 {
			t.Errorf("the members are %+v, error %v", st.Nodes, err)
		}
	})
}

// A late copy of a removal does not remove a new member that has joined with the same ID.
func TestLateRemovalSparesTheNextMember(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	withThreeNodes(t, func(t *testing.T, c *testcluster.Cluster) {
		operator := c.Client()
		expectService(t, operator.Client)
		for round := range testutil.Scale(3, 10) {
			injury := c.Inject(fault(t, "late-copies"), operator.Name)
			c.LoseDisk("n1")
			c.Eventually("n1 is removed", func() error {
				ctx, cancel := within(10 * time.Second)
				defer cancel()
				err := operator.RemoveNode(ctx, "n1", false)
				if errors.Is(err, sema.ErrNotFound) {
					return nil
				}
				return err
			})
			c.Start("n1")
			<-time.After(10 * time.Second) // until all copies have arrived
			if err := injury.Undo(); err != nil {
				t.Fatal(err)
			}
			st, err := c.Leader().Backend().Status(t.Context(), wire.StatusRequest{})
			if err != nil || !slices.ContainsFunc(st.Nodes, func(n sema.NodeStatus) bool { return n.ID == "n1" }) {
				t.Fatalf("after round %d, n1 is not a member: %+v, error %v", round, st.Nodes, err)
			}
		}
	})
}

// The leader rejects a transfer to an unresponsive node, and keeps serving.
func TestNoTransferToUnresponsiveNode(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, c *testcluster.Cluster) {
		leader := c.Leader().ID()
		operator := c.ClientOf(leader)
		expectService(t, operator.Client)
		away := others(c, leader)[0]
		there := others(c, leader)[1]
		c.Pause(away)
		transfer := func(to string) (string, error) {
			ctx, cancel := within(5 * time.Second)
			defer cancel()
			return operator.TransferLeadership(ctx, to)
		}
		for range 2 {
			if now, err := transfer(away); !errors.Is(err, sema.ErrMembership) {
				t.Errorf("transfer to the paused %s: got %q, %v; want sema.ErrMembership", away, now, err)
			}
			began := time.Now()
			expectService(t, operator.Client)
			if took := time.Since(began); took > time.Second {
				t.Errorf("a request to %s took %v, want at most 1s", leader, took)
			}
		}
		if now, err := transfer(""); now != there || err != nil {
			t.Errorf("transfer to any node: got %q, %v; want %s", now, err, there)
		}
	})
}

// A re-elected leader serves requests even if its last leadership transfer never got a response.
func TestReelectedLeaderServes(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, c *testcluster.Cluster) {
		leader := c.Leader().ID()
		operator := c.ClientOf(leader)
		expectService(t, operator.Client)
		away := others(c, leader)[0]
		there := others(c, leader)[1]
		c.Pause(away)
		ctx, cancel := within(time.Second)
		_, _ = operator.TransferLeadership(ctx, away) // fails, because the target is paused
		cancel()
		for elected := ""; elected != leader; {
			c.Partition([]string{leader}, []string{there})
			c.Eventually("there is no leader", func() error {
				if c.Node(leader).IsLeader() || c.Node(there).IsLeader() {
					return errors.New("a node is still the leader")
				}
				return nil
			})
			c.Heal()
			elected = c.Leader().ID()
			expectService(t, c.Client().Client)
		}
	})
}
