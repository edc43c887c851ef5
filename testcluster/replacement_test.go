package testcluster

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
)

// restartOnEmptyDisk commits an acquire on the leader and one follower. That follower then loses its
// disk and restarts as the same member while the leader is down. The function reports whether it can
// elect a leader with the third node, which lacks the entry, and whether the lock still exists once the
// old leader returns.
func restartOnEmptyDisk(t *testing.T, c *Cluster) (elected, known bool) {
	t.Helper()
	cl := c.Client()
	leader := c.Leader().ID()
	c.Eventually("every node has joined", c.checkBootstrapped)
	followers := c.others(leader)
	wrote := followers[0]
	away := followers[1]
	c.Isolate(away)
	if info, err := cl.Acquire(t.Context(), "a", "holder", time.Hour); err != nil || info.Status != sema.Acquired {
		t.Fatalf("%+v, error %v", info, err)
	}
	c.LoseDisk(wrote)
	m := c.machine(wrote)
	m.mu.Lock()
	// Start as the old member instead of joining.
	m.lost = false
	m.joinAddrs = nil
	m.mu.Unlock()
	c.CutPower(leader)
	c.Heal()
	c.Start(wrote)
	<-time.After(time.Minute)
	elected = c.currentLeader() != nil
	c.Start(leader)
	c.Leader()
	got, err := cl.Get(t.Context(), "a")
	if err != nil && !errors.Is(err, sema.ErrNotFound) {
		t.Fatal(err)
	}
	return elected, err == nil && got.Owner == "holder"
}

// A node that restarts on an empty disk under its old identity cannot vote.
func TestNodeWithAnEmptyDiskHasNoVote(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		if elected, known := restartOnEmptyDisk(t, c); elected || !known {
			t.Errorf("the other two nodes elected a leader: %v; the lock survived: %v", elected, known)
		}
	})
}

// A non-voter counts as unhealthy. Faults may still target it, because no majority depends on it.
func TestNodeWithoutAVoteIsUnhealthy(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		c.Leader()
		c.LoseDisk("n1")
		check := func(when string, n1, n2, all bool) {
			t.Helper()
			for on, want := range map[string]bool{"n1": n1, "n2": n2} {
				if leavesMajority(c, on) != want {
					t.Errorf("%s: leavesMajority(%s) = %v, want %v", when, on, !want, want)
				}
			}
			if allHealthy(c, "") != all {
				t.Errorf("%s: allHealthy = %v, want %v", when, !all, all)
			}
		}
		check("without a disk", false, false, false)
		c.replace(c.machine("n1"))
		c.Eventually("n1 runs", func() error {
			if c.machine("n1").running() == nil {
				return errors.New("not yet")
			}
			return nil
		})
		check("without a vote", true, false, false)
		c.Start("n1")
		check("with a vote", true, true, true)
	})
}

// A run fails if a machine that lost its disk never rejoins.
func TestSettlingReportsALostDisk(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	for _, c := range []struct {
		name    string
		disrupt func(c *Cluster)
		want    string
	}{
		{"never replaced", func(*Cluster) {}, "n1 lost its disk and has not become a voter again: the node has not been replaced yet"},
		{"no majority for the removal", func(c *Cluster) { c.Kill("n2"); c.replace(c.machine("n1")) }, "n1 lost its disk and has not become a voter again: "},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			Run(t, Options{ElectionTimeout: 5 * time.Second}, func(t *testing.T, cl *Cluster) {
				cl.Leader()
				cl.LoseDisk("n1")
				c.disrupt(cl)
				cl.timeout = 30 * time.Second
				if _, err := cl.settle(); err == nil || !strings.Contains(err.Error(), c.want) {
					t.Errorf("error %v, want %s", err, c.want)
				}
			})
		})
	}
}

// If a node cannot rejoin, the simulated operator gives up and reports why.
func TestOperatorGivesUp(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		c.Leader()
		c.LoseDisk("n1")
		m := c.machine("n1")
		m.mu.Lock()
		m.shouldRun = true
		m.mu.Unlock()
		if err := m.restart(context.Background()); err != nil { // too early: the old member has not been removed
			t.Fatal(err)
		}
		c.Eventually("n1 is rejected", func() error {
			if m.running() != nil {
				return errors.New("still running")
			}
			return nil
		})
		c.replace(m)
		c.timeout = 30 * time.Second
		_, err := c.settle()
		if !errors.Is(err, sema.ErrMembership) || !strings.Contains(err.Error(), "n1 lost its disk and did not rejoin: ") {
			t.Errorf("error %v", err)
		}
	})
}
