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

// TestFailover measures the time from a leader's failure to the next grant. The limits are multiples of
// the election timeout.
func TestFailover(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	for _, failure := range []struct {
		name        string
		inject      func(c *Cluster, leader string)
		undo        func(c *Cluster, leader string)
		medianLimit float64
		maxLimit    float64
	}{
		{"stopped gracefully", (*Cluster).Stop, start, 0.1, 0.5},
		{"killed", (*Cluster).Kill, start, 0.2, 0.5},
		{"killed and restarted immediately", killAndRestart, func(*Cluster, string) {}, 0.3, 0.5},
		{"power cut", (*Cluster).CutPower, start, 1.1, 2.5},
		{"isolated", (*Cluster).Isolate, func(c *Cluster, _ string) { c.Heal() }, 1.1, 2.5},
		{"paused", (*Cluster).Pause, (*Cluster).Resume, 1.1, 2.5},
		{"disk stalled", func(c *Cluster, id string) { c.machine(id).disk.Stall() }, func(c *Cluster, id string) { c.machine(id).disk.Unstall() }, 0.1, 0.5},
	} {
		for _, nodes := range clusterSizes() {
			t.Run(fmt.Sprintf("%s, %d nodes", failure.name, nodes), func(t *testing.T) {
				// Isolation resembles a power cut. TestLeaderWithSlowDiskDoesNotDelayClients also stalls a disk.
				if failure.name == "isolated" || failure.name == "disk stalled" {
					testutil.Long(t)
				}
				t.Parallel()
				Run(t, Options{Nodes: nodes}, func(t *testing.T, c *Cluster) {
					measureFailovers(t, c, failure.inject, failure.undo, failure.medianLimit, failure.maxLimit)
				})
			})
		}
	}
}

// With one of five machines down, a candidate needs three of four votes, so split votes are likely. The
// client may also try the dead machine first.
func TestFailoverWithoutOneNode(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	Run(t, Options{Nodes: 5}, func(t *testing.T, c *Cluster) {
		c.CutPower(c.others(c.Leader().ID())[0])
		measureFailovers(t, c, (*Cluster).Kill, start, 0.8, 1)
	})
}

// measureFailovers makes successive leaders fail, and checks the time until the next grant.
func measureFailovers(t *testing.T, c *Cluster, inject, undo func(c *Cluster, leader string), medianLimit, maxLimit float64) {
	t.Helper()
	var took []time.Duration
	for i := range 5 {
		leader := c.Leader().ID()
		client := c.Client()
		acquired(t, client, fmt.Sprint("before ", i))
		<-time.After(3*time.Second + time.Duration(i)*17*time.Millisecond)
		began := time.Now()
		inject(c, leader)
		acquired(t, client, fmt.Sprint("after ", i))
		took = append(took, time.Since(began))
		<-time.After(testutil.Scale(time.Second, 5*time.Second))
		undo(c, leader)
		c.closeClient(client)
	}
	slices.Sort(took)
	median := took[len(took)/2]
	longest := took[len(took)-1]
	t.Logf("until the next grant: median %v, longest %v", median, longest)
	timeout := float64(c.opts.ElectionTimeout)
	if float64(median) > medianLimit*timeout || float64(longest) > maxLimit*timeout {
		t.Errorf("want a median of at most %v election timeouts, and a maximum of %v", medianLimit, maxLimit)
	}
}

// clusterSizes returns the numbers of nodes to test with.
func clusterSizes() []int { return testutil.Scale([]int{3}, []int{3, 5}) }

func start(c *Cluster, id string) { c.Start(id) }

// killAndRestart kills a node and restarts it immediately, as some supervisors do. The node may be
// re-elected.
func killAndRestart(c *Cluster, id string) {
	c.Kill(id)
	go func() {
		<-time.After(50 * time.Millisecond)
		c.Start(id)
	}()
}

// A newly elected leader is replaced as quickly as a long-standing one.
func TestSuccessiveLeadersAreReplacedQuickly(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		client := c.Client()
		for i := range testutil.Scale(10, 40) {
			leader := c.Leader().ID()
			began := time.Now()
			c.Kill(leader)
			acquired(t, client, fmt.Sprint("after ", i))
			if took, most := time.Since(began), c.opts.ElectionTimeout/2; took > most {
				t.Errorf("kill %d: %v until the next grant, want at most %v", i+1, took, most)
			}
			c.Start(leader)
			<-time.After(50*time.Millisecond + time.Duration(i)*5*time.Millisecond)
		}
	})
}

// A kill causes a single election. No second candidate deposes the new leader, even if storing or
// requesting a vote is slow.
func TestKillCausesOneElection(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	for _, at := range []struct {
		nodes          int
		syncs, latency time.Duration
	}{
		{3, 0, time.Millisecond},
		{3, 20 * time.Millisecond, time.Millisecond},
		{3, 40 * time.Millisecond, time.Millisecond},
		{5, 10 * time.Millisecond, 20 * time.Millisecond},
		{5, 0, 30 * time.Millisecond},
	} {
		t.Run(fmt.Sprintf("%d nodes, syncs %v, one way %v", at.nodes, at.syncs, at.latency), func(t *testing.T) {
			if at.syncs != 20*time.Millisecond {
				testutil.Long(t)
			}
			t.Parallel()
			Run(t, Options{Nodes: at.nodes, MinLatency: at.latency * 4 / 5, MaxLatency: at.latency}, func(t *testing.T, c *Cluster) {
				slow := func(id string) { c.machine(id).disk.SetLatency(0, at.syncs) }
				for _, id := range c.IDs() {
					slow(id)
				}
				const kills = 20
				extra := 0
				for i := range kills {
					leader := c.Leader()
					term := nodeStatus(leader).Term
					c.Kill(leader.ID())
					<-time.After(4 * time.Second)
					extra += int(nodeStatus(c.Leader()).Term - term - 1)
					c.Start(leader.ID())
					slow(leader.ID())
					<-time.After(3*time.Second + time.Duration(i)*7*time.Millisecond)
				}
				if extra > kills/10 {
					t.Errorf("%d kills caused %d extra elections", kills, extra)
				}
			})
		})
	}
}

// After a graceful shutdown, a third node that notices the old leader's exit does not depose the new
// leader.
func TestStopCausesOneElection(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		term := nodeStatus(c.Leader()).Term
		for i := range testutil.Scale(10, 40) {
			leader := c.Leader().ID()
			c.Stop(leader)
			<-time.After(time.Second)
			if term++; nodeStatus(c.Leader()).Term != term {
				t.Fatalf("after stop %d, %s leads in term %d, want %d", i+1, c.Leader().ID(), nodeStatus(c.Leader()).Term, term)
			}
			c.Start(leader)
			<-time.After(2*time.Second + time.Duration(i)*7*time.Millisecond)
		}
	})
}

// A leader that pauses for less than the election timeout, as on a busy machine, remains the leader.
func TestShortPauseCausesNoElection(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		const pauses = 20
		for _, part := range testutil.Scale([]time.Duration{85}, []time.Duration{50, 70, 85}) {
			pause := c.opts.ElectionTimeout * part / 100
			elections := 0
			for i := range pauses {
				leader := c.Leader()
				term := nodeStatus(leader).Term
				c.Pause(leader.ID())
				<-time.After(pause)
				c.Resume(leader.ID())
				<-time.After(3*time.Second + time.Duration(i)*7*time.Millisecond)
				if nodeStatus(c.Leader()).Term != term {
					elections++
				}
			}
			if elections > 1 {
				t.Errorf("%d of %d pauses of %v caused an election", elections, pauses, pause)
			}
		}
	})
}

// A leader that cannot open connections for heartbeats still rejects acquires of a busy lock promptly.
func TestLeaderRejectsPromptlyWithoutHeartbeatConnections(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		c.Leader()
		holder := c.Client()
		other := c.Client()
		acquired(t, holder, "held")
		transfers := 0
		for range testutil.Scale(8, 15) {
			lift := c.net.Impose(&memnet.Rule{Refuse: true, Match: func(from, to string) bool { return c.isNode(from) && c.isNode(to) }})
			if _, err := holder.TransferLeadership(t.Context(), ""); err == nil { // the transfer needs a connection, too
				transfers++
			}
			for range 5 {
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				info, err := other.Acquire(ctx, "held", "other", time.Minute)
				cancel()
				if err != nil || info.Status != sema.OwnedBySomeoneElse {
					t.Fatalf("after %d transfers: status %v, error %v", transfers, info.Status, err)
				}
				<-time.After(200 * time.Millisecond)
			}
			lift()
			<-time.After(2 * time.Second)
		}
		if transfers == 0 {
			t.Error("no leadership transfer succeeded")
		}
	})
}

// A leader is not replaced while its heartbeats arrive, despite refused and reset connections.
func TestReachableLeaderStays(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	all := func(string, string) bool { return true }
	none := func(int, []string) []string { return nil }
	one := func(_ int, followers []string) []string { return followers[:1] }
	every := func(_ int, followers []string) []string { return followers }
	next := func(i int, followers []string) []string { return followers[i%len(followers):][:1] }
	for _, tc := range []struct {
		name    string
		refused func(to, leader string) bool // applies to new connections
		reset   func(i int, followers []string) []string
		after   time.Duration
		times   int
	}{
		{"new connections refused", all, none, 10 * time.Second, testutil.Scale(1, 5)},
		{"new connections refused, one follower's reset", all, one, 10 * time.Second, testutil.Scale(1, 5)},
		{"all connections reset", nil, every, 10 * time.Second, testutil.Scale(1, 5)},
		// Kept short, because an unreachable leader transfers leadership after a few seconds.
		{"inbound connections refused, existing ones reset in turn", func(to, leader string) bool { return to == leader }, next, 200 * time.Millisecond, 8},
	} {
		for _, nodes := range clusterSizes() {
			t.Run(fmt.Sprintf("%s, %d nodes", tc.name, nodes), func(t *testing.T) {
				t.Parallel()
				Run(t, Options{Nodes: nodes}, func(t *testing.T, c *Cluster) {
					leader := c.Leader().ID()
					followers := c.others(leader)
					<-time.After(3 * time.Second)
					term := nodeStatus(c.Node(leader)).Term
					if tc.refused != nil {
						defer c.net.Impose(&memnet.Rule{Refuse: true, Match: func(from, to string) bool {
							return c.isNode(from) && c.isNode(to) && tc.refused(to, leader)
						}})()
					}
					for i := range tc.times {
						for _, follower := range tc.reset(i, followers) {
							c.net.Reset(func(a, b string) bool { return (a == leader && b == follower) || (a == follower && b == leader) })
						}
						<-time.After(tc.after)
					}
					for _, id := range c.IDs() {
						if now := nodeStatus(c.Node(id)); now.Term != term || now.Leader != (id == leader) {
							t.Errorf("%s, which led in term %d, was replaced: %+v", leader, term, now)
						}
					}
				})
			})
		}
	}
}

// The link between the leader and one follower fails in one direction. The other followers still
// receive heartbeats, so the leader is not replaced, either then or after the link recovers.
func TestLeaderSurvivesOneWayLinkFailure(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	for name, cut := range map[string]func(c *Cluster, leader, follower string){
		"leader to follower blocked": func(c *Cluster, leader, follower string) { c.Silence(leader, follower) },
		"follower to leader blocked": func(c *Cluster, leader, follower string) { c.Silence(follower, leader) },
	} {
		for _, nodes := range clusterSizes() {
			t.Run(fmt.Sprintf("%s, %d nodes", name, nodes), func(t *testing.T) {
				t.Parallel()
				Run(t, Options{Nodes: nodes}, func(t *testing.T, c *Cluster) {
					leader := c.Leader().ID()
					<-time.After(3 * time.Second)
					term := nodeStatus(c.Node(leader)).Term
					leads := func(when string) {
						if now := nodeStatus(c.Node(leader)); now.Term != term || !now.Leader {
							t.Errorf("%s %s, which led in term %d, was replaced: %+v", when, leader, term, now)
						}
					}
					for range testutil.Scale(1, 5) {
						cut(c, leader, c.others(leader)[0])
						<-time.After(10 * time.Second)
						leads("during the failure")
						c.Heal()
						<-time.After(5 * time.Second)
						leads("after the failure")
					}
				})
			})
		}
	}
}
