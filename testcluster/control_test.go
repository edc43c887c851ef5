package testcluster_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/testcluster"
)

// withThreeNodes runs a test on three nodes in virtual time.
func withThreeNodes(t *testing.T, test func(t *testing.T, c *testcluster.Cluster)) {
	t.Helper()
	t.Parallel()
	testcluster.Run(t, testcluster.Options{}, test)
}

func TestLeaderFollowerAndClients(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, c *testcluster.Cluster) {
		leader := c.Leader()
		follower := c.Follower()
		if !leader.IsLeader() || follower.IsLeader() || follower.Leader().ID != leader.ID() {
			t.Errorf("want %s to be the leader and %s its follower", leader.ID(), follower.ID())
		}
		if got := fmt.Sprint(c.IDs()); got != "[n1 n2 n3]" {
			t.Errorf("the nodes are %s", got)
		}
		if c.Node(leader.ID()) != leader {
			t.Error("Node and Leader returned different nodes")
		}
		first := c.Client()
		second := c.ClientOf(follower.ID())
		if first.Name != "c1" || second.Name != "c2" {
			t.Errorf("the clients are on %s and %s", first.Name, second.Name)
		}
		expectService(t, first.Client)
		expectService(t, second.Client)
		if c.Seed() == 0 || c.Elapsed() <= 0 || c.Elapsed() > time.Minute {
			t.Errorf("seed %d, elapsed %v", c.Seed(), c.Elapsed())
		}
	})
}

func TestPartitionedLeaderIsReplacedAndRejoins(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, c *testcluster.Cluster) {
		old := c.Leader().ID()
		with := c.ClientOf(old)
		without := c.Client()
		hold := acquired(t, with, "held before")
		c.Partition([]string{old, with.Name}, append(others(c, old), without.Name))
		awaitOtherLeader(c, old)
		expectStillHeld(t, without.Client, hold)
		expectService(t, without.Client)
		expectNoService(t, with.Client)
		c.Heal()
		expectService(t, with.Client)
		c.Eventually("the old leader follows", func() error {
			if n := c.Node(old); n.IsLeader() || n.Leader().ID == "" {
				return errors.New("not yet")
			}
			return nil
		})
	})
}

func TestMachineInNoPartitionReachesAll(t *testing.T) {
	testutil.Slow(t)
	withThreeNodes(t, func(t *testing.T, c *testcluster.Cluster) {
		cl := c.Client()
		leader := c.Leader().ID()
		c.Partition([]string{leader}, others(c, leader))
		for _, id := range c.IDs() {
			if _, err := statusOf(c.ClientOf(id)); err != nil {
				t.Errorf("a client cannot reach %s: %v", id, err)
			}
		}
		expectService(t, cl.Client)
	})
}

// statusOf returns the number of nodes in the status that the client receives.
func statusOf(cl *testcluster.Client) (int, error) {
	ctx, cancel := within(5 * time.Second)
	defer cancel()
	st, err := cl.Status(ctx)
	return len(st.Nodes), err
}

func TestIsolatedMachineReachesNoOther(t *testing.T) {
	testutil.Slow(t)
	withThreeNodes(t, func(t *testing.T, c *testcluster.Cluster) {
		leader := c.Leader().ID()
		cl := c.Client()
		isolated := c.Client()
		expectService(t, isolated.Client)
		c.Isolate(leader)
		c.Isolate(isolated.Name) // partitions accumulate
		awaitOtherLeader(c, leader)
		expectService(t, cl.Client)
		expectNoService(t, isolated.Client)
		c.Heal()
		expectService(t, isolated.Client)
	})
}

// A node that receives a request grants it even if the response cannot be delivered.
func TestBlockedDirectionDecidesWhetherAcquireTakesEffect(t *testing.T) {
	for _, c := range []struct {
		name    string
		cut     func(*testcluster.Cluster)
		granted bool
	}{
		{"the request does not arrive", func(c *testcluster.Cluster) { c.Silence("c1", "n1") }, false},
		{"the response does not arrive", func(c *testcluster.Cluster) { c.Silence("n1", "c1") }, true},
		{"the node is isolated", func(c *testcluster.Cluster) { c.Isolate("n1") }, false},
		{"the client is isolated", func(c *testcluster.Cluster) { c.Isolate("c1") }, false},
		{"they are partitioned", func(c *testcluster.Cluster) { c.Partition([]string{"c1"}, []string{"n1"}) }, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			testcluster.Run(t, testcluster.Options{Nodes: 1}, func(t *testing.T, cl *testcluster.Cluster) {
				node := cl.Leader()
				client := cl.Client()
				expectService(t, client.Client)
				c.cut(cl)
				ctx, cancel := within(time.Second)
				defer cancel()
				if _, err := client.Acquire(ctx, "s", "owner", long); !errors.Is(err, sema.ErrOutcomeUnknown) {
					t.Errorf("no response: error %v, want %v", err, sema.ErrOutcomeUnknown)
				}
				if _, err := node.Get(t.Context(), "s"); (err == nil) != c.granted {
					t.Errorf("Get on the node returned %v; want granted = %v", err, c.granted)
				}
				cl.Heal()
				acquired(t, client, "s") // retries the same attempt
			})
		})
	}
}

func TestLocksSurviveRestartOfAllNodes(t *testing.T) {
	testutil.Slow(t)
	for _, c := range []struct {
		name string
		end  func(c *testcluster.Cluster, id string)
	}{
		{"killed", (*testcluster.Cluster).Kill},
		{"without power", (*testcluster.Cluster).CutPower},
		{"stopped", (*testcluster.Cluster).Stop},
	} {
		t.Run(c.name, func(t *testing.T) {
			withThreeNodes(t, func(t *testing.T, cl *testcluster.Cluster) {
				hold := acquired(t, cl.Client(), "s")
				for _, id := range cl.IDs() {
					c.end(cl, id)
					if cl.Node(id) != nil {
						t.Errorf("%s is still running", id)
					}
					c.end(cl, id) // a second call does nothing
				}
				expectNoService(t, cl.Client().Client)
				for _, id := range cl.IDs() {
					if n := cl.Start(id); n == nil || n != cl.Node(id) {
						t.Errorf("%s is not running after Start", id)
					}
				}
				expectStillHeld(t, cl.Client().Client, hold)
			})
		})
	}
}

func TestStoppedLeaderTransfersLeadership(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, c *testcluster.Cluster) {
		leader := c.Leader().ID()
		c.Follower()
		c.Stop(leader)
		if n := c.Leader(); n.ID() == leader || c.Elapsed() > 10*time.Second {
			t.Errorf("%s is the leader after %v", n.ID(), c.Elapsed())
		}
		c.Start(leader)
		expectService(t, c.Client().Client)
	})
}

func TestRestartReturnsANewNode(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, c *testcluster.Cluster) {
		old := c.Leader()
		n := c.Restart(old.ID())
		if n == old || n.ID() != old.ID() || n != c.Node(old.ID()) {
			t.Error("Restart should return a new node on the same machine")
		}
		select {
		case <-old.Done():
		default:
			t.Error("the old node has not stopped")
		}
		expectService(t, c.Client().Client)
	})
}

func TestPausedLeaderIsReplacedAndResumesAsFollower(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, c *testcluster.Cluster) {
		old := c.Leader().ID()
		cl := c.Client()
		c.Pause(old)
		awaitOtherLeader(c, old)
		expectService(t, cl.Client)
		c.Resume(old)
		c.Eventually("the old leader follows", func() error {
			if n := c.Node(old); n == nil || n.IsLeader() || n.Leader().ID == "" {
				return errors.New("not yet")
			}
			return nil
		})
	})
}

func TestPausedClientBlocksUntilResumed(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, testcluster.Options{Nodes: 1}, func(t *testing.T, c *testcluster.Cluster) {
		cl := c.Client()
		expectService(t, cl.Client)
		c.Pause(cl.Name)
		done := make(chan error, 1)
		go func() {
			ctx, cancel := within(time.Hour)
			defer cancel()
			_, err := cl.Acquire(ctx, "s", "owner", long)
			done <- err
		}()
		select {
		case err := <-done:
			t.Fatalf("a paused client's call returned, with error %v", err)
		case <-time.After(time.Minute):
		}
		c.Resume(cl.Name)
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// A node that is started on a paused machine is not paused.
func TestStartedNodeIsNotPaused(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, c *testcluster.Cluster) {
		id := c.Leader().ID()
		c.Pause(id)
		c.Kill(id)
		c.Pause(id) // no process is running
		c.Start(id)
		c.Eventually("the node has a leader", func() error {
			if c.Node(id).Leader().ID == "" {
				return errors.New("not yet")
			}
			return nil
		})
	})
}

func TestClusterMethodsExplainMisuse(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	killAll := func(c *testcluster.Cluster) { // also makes it cheap to wait for a timeout
		for _, id := range c.IDs() {
			c.Kill(id)
		}
	}
	for _, c := range []struct {
		name string
		do   func(*testcluster.Cluster)
		want string
	}{
		{"unknown node", func(c *testcluster.Cluster) { c.Kill("n4") }, `unknown node "n4"; the nodes are [n1 n2 n3]`},
		{"unknown machine", func(c *testcluster.Cluster) { c.Pause("c1") }, `unknown node "c1"`},
		{"client of an unknown node", func(c *testcluster.Cluster) { c.ClientOf("n9") }, `unknown node "n9"`},
		{"partition with an unknown machine", func(c *testcluster.Cluster) { c.Partition([]string{"n1"}, []string{"n2", "x"}) }, `unknown node "x"`},
		{"isolating an unknown machine", func(c *testcluster.Cluster) { c.Isolate("x") }, `unknown node "x"`},
		{"silencing an unknown machine", func(c *testcluster.Cluster) { c.Silence("n1", "x") }, `unknown node "x"`},
		{"losing a majority of disks", func(c *testcluster.Cluster) { c.LoseDisk("n1"); c.LoseDisk("n2") }, "n2 cannot lose its disk: the remaining 1 of 3 nodes would not be a majority"},
		{"disk of an unknown node", func(c *testcluster.Cluster) { c.LoseDisk("n4") }, `unknown node "n4"`},
		{"started twice", func(c *testcluster.Cluster) { c.Start("n1") }, "node n1 is already running"},
		{"no leader", func(c *testcluster.Cluster) { killAll(c); c.Leader() }, `timed out after 5m0s waiting for "a leader is elected": no leader`},
		{"no follower", func(c *testcluster.Cluster) { c.Leader(); killAll(c); c.Follower() }, `timed out`},
		{"condition never holds", func(c *testcluster.Cluster) {
			killAll(c)
			c.Eventually("the moon is full", func() error { return errors.New("it is new") })
		}, `timed out after 5m0s waiting for "the moon is full": it is new`},
	} {
		t.Run(c.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				runInnerTest(t, func(tb testing.TB) {
					c.do(testcluster.New(tb, testcluster.Options{ElectionTimeout: 2 * time.Second}))
				}).expectFailure(t, c.want)
			})
		})
	}
}

func TestEventuallyReturnsSoon(t *testing.T) {
	t.Parallel()
	testcluster.Run(t, testcluster.Options{Nodes: 1}, func(t *testing.T, c *testcluster.Cluster) {
		for _, after := range []time.Duration{0, 10 * time.Millisecond, time.Second, time.Minute} {
			began := time.Now()
			c.Eventually("time has passed", func() error {
				if time.Since(began) < after {
					return errors.New("not yet")
				}
				return nil
			})
			if late := time.Since(began) - after; late < 0 || late > 100*time.Millisecond {
				t.Errorf("the condition held after %v, but Eventually returned %v later", after, late)
			}
		}
	})
}
