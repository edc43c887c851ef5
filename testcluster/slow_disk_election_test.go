package testcluster

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/memnet"
	"github.com/semanode/sema/internal/testutil"
)

// awaitEqualLogs waits until all nodes have the next entry in which the leader records the time, which it does once per
// second. If the leader were killed while it replicates one, Raft could elect only the follower that has received it.
func awaitEqualLogs(c *Cluster) {
	leader := c.Leader()
	next := nodeStatus(leader).CommitIndex + 1
	c.Eventually("all followers have the next entry", func() error {
		for _, id := range c.others(leader.ID()) {
			if applied := nodeStatus(c.Node(id)).AppliedIndex; applied < next {
				return fmt.Errorf("%s has applied entry %d, want %d", id, applied, next)
			}
		}
		return nil
	})
}

// A node whose disk was recently slow campaigns only if no other node can lead.
func TestNodeWithSlowDiskCampaignsLast(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		cl := c.Client()
		slowWrite := func(ids ...string) {
			for _, id := range ids {
				c.machine(id).disk.SetLatency(0, 300*time.Millisecond)
			}
			acquired(t, cl, fmt.Sprint(c.Elapsed()))
			<-time.After(time.Second) // until all nodes have written it
			for _, id := range ids {
				c.machine(id).disk.SetLatency(0, 0)
			}
			awaitEqualLogs(c)
		}
		for range testutil.Scale(3, 6) {
			leader := c.Leader().ID()
			others := c.others(leader)
			slowWrite(others[0])
			c.Kill(leader)
			if now := c.Leader().ID(); now != others[1] {
				t.Fatalf("%s was elected despite its slow disk, want %s", now, others[1])
			}
			c.Start(leader)
			<-time.After(10 * time.Second) // until all disks count as healthy
		}
		leader := c.Leader().ID()
		slowWrite(c.others(leader)...)
		c.Kill(leader)
		killed := time.Now()
		c.Leader()
		// Neither grants its vote while it still follows the dead leader. Each starts a new campaign
		// within 2 s.
		if took := time.Since(killed); took > 6*time.Second {
			t.Errorf("an election between two slow nodes took %v", took)
		}
	})
}

// longElectionTimeout makes the fixed part of [ServesWithin] negligible.
const longElectionTimeout = 20 * time.Second

// markSlow stalls the disks of the nodes for just long enough that they let others campaign first.
func markSlow(t *testing.T, c *Cluster, cl *Client, ids ...string) {
	t.Helper()
	for _, id := range ids {
		c.machine(id).disk.Stall()
	}
	time.AfterFunc(c.opts.ElectionTimeout/3, func() {
		for _, id := range ids {
			c.machine(id).disk.Unstall()
		}
	})
	acquired(t, cl, "slow write")
	time.Sleep(c.opts.ElectionTimeout / 3)
	awaitEqualLogs(c)
}

// After a stall of shared storage, every node lets the others campaign first. If the leader is then cut off and returns
// before an election, its delayed messages make the followers begin that wait again.
func TestOutageIsBoundedAfterAllDisksWereSlow(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	const step = longElectionTimeout / 4
	for _, nodes := range clusterSizes() {
		for cutOffFor := 7 * step; cutOffFor <= 13*step; cutOffFor += step {
			t.Run(fmt.Sprintf("%d nodes, cut off for %v", nodes, cutOffFor), func(t *testing.T) {
				t.Parallel()
				Run(t, Options{Nodes: nodes, ElectionTimeout: longElectionTimeout}, func(t *testing.T, c *Cluster) {
					leader := c.Leader().ID()
					cl := c.Client()
					markSlow(t, c, cl, c.IDs()...)

					fromLeader := func(from, to string) bool { return from == leader && c.isNode(to) }
					heal := c.net.Impose(&memnet.Rule{Block: true, Match: fromLeader})
					defer heal()
					defer time.AfterFunc(cutOffFor, heal).Stop()
					began := time.Now()
					ctx, cancel := context.WithTimeout(t.Context(), 3*ServesWithin(longElectionTimeout))
					defer cancel()
					if info, err := cl.Acquire(ctx, "after", cl.Name, time.Minute); err != nil || info.Status != sema.Acquired {
						t.Fatalf("got %v and error %v, want a grant", info.Status, err)
					}
					if took, limit := time.Since(began), ServesWithin(longElectionTimeout); took > limit {
						t.Errorf("the next grant took %v, want at most %v", took, limit)
					}
				})
			})
		}
	}
}

// A silent leader is detected later than a dead process, and at about the time at which raft starts its own election.
func TestFastNodeReplacesASilentLeader(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for _, nodes := range []int{3, 5} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			t.Parallel()
			Run(t, Options{Nodes: nodes, ElectionTimeout: longElectionTimeout}, func(t *testing.T, c *Cluster) {
				leader := c.Leader().ID()
				followers := c.others(leader)
				fast := slices.Max(followers) // its turn to campaign is the last
				markSlow(t, c, c.Client(), slices.DeleteFunc(followers, func(id string) bool { return id == fast })...)
				c.CutPower(leader)
				if now := c.Leader().ID(); now != fast {
					t.Errorf("%s was elected despite its slow disk, want %s", now, fast)
				}
			})
		})
	}
}
