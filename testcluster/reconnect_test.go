package testcluster

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testkit/memnet"
	"github.com/semanode/sema/internal/testutil"
)

// reconnectScenarios measure how long it takes to use a node again after connections to it failed.
// Each runs for several rounds, which hit different phases of gRPC's reconnect backoff.
var reconnectScenarios = []struct {
	name  string
	limit time.Duration // in virtual time
	round func(t *testing.T, c *Cluster, downtime time.Duration) time.Duration
}{
	{"restarted node becomes leader", 50 * time.Millisecond, forwardToRestartedLeader},
	{"connection to the same leader recovers", 300 * time.Millisecond, forwardAfterRefusals},
	{"status of a restarted node", 300 * time.Millisecond, statusOfRestartedNode},
	{"client of a restarted node", 400 * time.Millisecond, callRestartedNode},
}

func TestReconnectSkipsBackoff(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	for _, s := range reconnectScenarios {
		t.Run(s.name, func(t *testing.T) {
			if took := slowestRound(t, testutil.Scale(3, 10), s.round); took > s.limit {
				t.Errorf("the slowest round took %v, want at most %v", took, s.limit)
			}
		})
	}
}

func slowestRound(t *testing.T, rounds int, round func(*testing.T, *Cluster, time.Duration) time.Duration) (slowest time.Duration) {
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		for i := range rounds {
			slowest = max(slowest, round(t, c, 4*time.Second+time.Duration(i)*1100*time.Millisecond/time.Duration(rounds)))
		}
	})
	return slowest
}

// acquireThrough makes a plain and a waiting acquire through one node. They use different streams.
func acquireThrough(t *testing.T, c *Cluster, id string) {
	local := c.Node(id).Client()
	defer local.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	name := fmt.Sprint(id, "/", c.Elapsed())
	if _, err := local.Acquire(ctx, name, "test", time.Minute); err != nil {
		t.Errorf("acquire through %s: %v", id, err)
	}
	if _, err := local.AcquireWait(ctx, name+"/wait", "test", time.Minute, nil); err != nil {
		t.Errorf("waiting acquire through %s: %v", id, err)
	}
}

func forwardToRestartedLeader(t *testing.T, c *Cluster, downtime time.Duration) time.Duration {
	returning := c.Leader().ID()
	c.Kill(returning)
	<-time.After(downtime)
	admin := c.Leader().Client()
	defer admin.Close()
	c.Start(returning)
	c.Eventually("the restarted node leads", func() error {
		_, err := admin.TransferLeadership(t.Context(), returning)
		return err
	})
	began := time.Now()
	for _, id := range c.others(returning) {
		acquireThrough(t, c, id)
	}
	return time.Since(began) / 2
}

// forwardAfterRefusals starts a call while the follower cannot connect to the leader. Heartbeats use
// the leader's connections, so there is no election.
func forwardAfterRefusals(t *testing.T, c *Cluster, downtime time.Duration) time.Duration {
	leader := c.Leader().ID()
	follower := c.Follower().ID()
	match := func(from, to string) bool { return from == follower && to == leader }
	lift := c.net.Impose(&memnet.Rule{Refuse: true, Match: match})
	c.net.ResetDialled(match)
	<-time.After(downtime)
	const remaining = 500 * time.Millisecond
	time.AfterFunc(remaining, lift)
	began := time.Now()
	acquireThrough(t, c, follower)
	return time.Since(began) - remaining
}

func statusOfRestartedNode(t *testing.T, c *Cluster, downtime time.Duration) time.Duration {
	local := c.Leader().Client()
	defer local.Close()
	returning := c.Follower().ID()
	c.Kill(returning)
	<-time.After(downtime)
	c.Start(returning)
	for began := time.Now(); ; <-time.After(10 * time.Millisecond) {
		status, err := local.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range status.Nodes {
			if n.ID == returning && n.Err == "" {
				return time.Since(began)
			}
		}
	}
}

func callRestartedNode(t *testing.T, c *Cluster, downtime time.Duration) time.Duration {
	returning := c.Follower().ID()
	cl := c.ClientOf(returning)
	c.Kill(returning)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := cl.Status(ctx); err == nil {
		t.Fatal("a killed node responded")
	}
	<-time.After(downtime)
	c.Start(returning)
	began := time.Now()
	if _, err := cl.Status(t.Context()); err != nil {
		t.Fatal(err)
	}
	return time.Since(began)
}
