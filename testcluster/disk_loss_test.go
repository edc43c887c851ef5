package testcluster_test

import (
	"errors"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/testcluster"
)

var errNotYet = errors.New("not yet")

// A machine that lost its disk rejoins as a new voter, and existing locks survive.
func TestNodeRejoinsAfterLosingItsDisk(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	for _, c := range []struct {
		name   string
		leader bool
		opts   testcluster.Options
	}{
		{"follower", false, testcluster.Options{}},
		{"leader", true, testcluster.Options{}},
		{"real files", true, testcluster.Options{OnDisk: true}},
		{"five nodes", true, testcluster.Options{Nodes: 5}},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.opts.Nodes == 5 {
				testutil.Long(t)
			}
			t.Parallel()
			testcluster.Run(t, c.opts, func(t *testing.T, cl *testcluster.Cluster) {
				hold := acquired(t, cl.Client(), "held throughout")
				lost := cl.Follower().ID()
				if c.leader {
					lost = cl.Leader().ID()
				}
				for range 2 { // the second round erases the replacement disk
					cl.LoseDisk(lost)
					if cl.Node(lost) != nil {
						t.Errorf("%s is still running after losing its disk", lost)
					}
					expectService(t, cl.Client().Client)
					if n := cl.Start(lost); n == nil || n != cl.Node(lost) {
						t.Fatalf("%s is not running after Start", lost)
					}
				}
				for _, other := range others(cl, lost)[:(len(cl.IDs())-1)/2] {
					cl.CutPower(other)
				}
				expectService(t, cl.Client().Client) // the majority includes the new member
				expectStillHeld(t, cl.Client().Client, hold)
			})
		})
	}
}

// A machine that loses its disk while there is no majority rejoins once the partition heals.
func TestReplacementWaitsForAMajority(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	withThreeNodes(t, func(t *testing.T, c *testcluster.Cluster) {
		hold := acquired(t, c.Client(), "held throughout")
		injury := c.Inject(fault(t, "disk-lost"), "n1")
		c.Partition([]string{"n1"}, []string{"n2"}, []string{"n3"})
		<-time.After(time.Minute)
		began := time.Now()
		if err := injury.Undo(); err != nil || time.Since(began) > 0 {
			t.Errorf("Undo took %v and returned %v, want it to return nil without waiting", time.Since(began), err)
		}
		if proof := injury.Proof(); proof != "" {
			t.Errorf("the proof during the partition is %q, want none", proof)
		}
		c.Heal()
		c.Eventually("the node has rejoined", func() error {
			if injury.Proof() == "" {
				return errNotYet
			}
			return nil
		})
		expectStillHeld(t, c.ClientOf("n1").Client, hold)
	})
}

// A node that rejoins as a new member can be killed at any point of the process.
func TestJoiningNodeSurvivesKills(t *testing.T) {
	testutil.Slow(t)
	withThreeNodes(t, func(t *testing.T, c *testcluster.Cluster) {
		hold := acquired(t, c.Client(), "held throughout")
		for i := 0; i < 12; i += testutil.Scale(3, 1) {
			injury := c.Inject(fault(t, "disk-lost"), "n1")
			for range 3 {
				<-time.After(time.Duration(i*17) * time.Millisecond)
				c.CutPower("n1")
				<-time.After(time.Second)
				if c.Node("n1") != nil {
					t.Fatal("the node is running after a power cut")
				}
				if err := injury.Undo(); err != nil { // the node may be running again
					t.Fatal(err)
				}
			}
			c.Start("n1")
			if proof := injury.Proof(); proof != "rejoined as a new member: 1" {
				t.Errorf("got proof %q, want one replacement", proof)
			}
			expectStillHeld(t, c.ClientOf("n1").Client, hold)
		}
	})
}

// A cluster shuts down cleanly at every stage of a replacement.
func TestClusterShutsDownDuringReplacement(t *testing.T) {
	testutil.Slow(t)
	for _, c := range []struct {
		name    string
		disrupt func(*testing.T, *testcluster.Cluster)
	}{
		{"never replaced", func(_ *testing.T, c *testcluster.Cluster) { c.LoseDisk("n1") }},
		{"no majority for the removal", func(t *testing.T, c *testcluster.Cluster) {
			c.Inject(fault(t, "disk-lost"), "n1")
			c.Kill("n2")
			<-time.After(10 * time.Second)
		}},
		{"immediately", func(t *testing.T, c *testcluster.Cluster) { c.Inject(fault(t, "disk-lost"), "n1") }},
		{"new member is isolated", func(t *testing.T, c *testcluster.Cluster) {
			c.Inject(fault(t, "disk-lost"), "n1")
			c.Isolate("n1")
			<-time.After(10 * time.Second)
		}},
		{"new member is paused", func(t *testing.T, c *testcluster.Cluster) {
			c.Inject(fault(t, "disk-lost"), "n1")
			c.Pause("n1")
			<-time.After(10 * time.Second)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			withThreeNodes(t, func(t *testing.T, cl *testcluster.Cluster) {
				expectService(t, cl.Client().Client)
				cl.Eventually("the fault applies", func() error {
					if !fault(t, "disk-lost").Applies(cl, "n1") {
						return errNotYet
					}
					return nil
				})
				c.disrupt(t, cl)
			})
		})
	}
}
