package testcluster_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/testcluster"
)

// inBubble runs a test in virtual time, in parallel with others.
func inBubble(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, test)
}

func TestInvalidOptionsAreRejected(t *testing.T) {
	type options = testcluster.Options
	for _, c := range []struct {
		name string
		opts options
		want []string
	}{
		{"too few nodes", options{Nodes: -1}, []string{"Nodes", "-1", "1 to 9"}},
		{"too many nodes", options{Nodes: 10}, []string{"Nodes", "10", "1 to 9"}},
		{"negative latency", options{MinLatency: -time.Second}, []string{"MinLatency is -1s and MaxLatency is 0s", "0 <= MinLatency"}},
		{"MinLatency above MaxLatency", options{MinLatency: time.Second, MaxLatency: time.Millisecond}, []string{"MinLatency is 1s and MaxLatency is 1ms"}},
		{"MinLatency without MaxLatency", options{MinLatency: time.Second}, []string{"MinLatency is 1s and MaxLatency is 0s"}},
		{"negative election timeout", options{ElectionTimeout: -time.Second}, []string{"election-timeout", "-1s"}},
		{"short election timeout", options{ElectionTimeout: time.Millisecond}, []string{"election-timeout", "1ms"}},
		{"invalid configuration from Tune", options{Tune: func(cfg *cluster.Config) { cfg.WatchdogTimeout = -1 }}, []string{"node n1", "watchdog-timeout"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				runInnerTest(t, func(tb testing.TB) { testcluster.New(tb, c.opts) }).expectFailure(t, c.want...)
			})
		})
	}
}

func TestOptions(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Run("one node", func(t *testing.T) {
		t.Parallel()
		testcluster.Run(t, testcluster.Options{Nodes: 1}, func(t *testing.T, c *testcluster.Cluster) {
			expectService(t, c.Client().Client)
		})
	})
	t.Run("five nodes tolerate two failures", func(t *testing.T) {
		t.Parallel()
		testcluster.Run(t, testcluster.Options{Nodes: 5}, func(t *testing.T, c *testcluster.Cluster) {
			cl := c.Client()
			for range 2 {
				c.Kill(c.Leader().ID())
				expectService(t, cl.Client)
			}
			c.Kill(c.Leader().ID())
			expectNoService(t, cl.Client)
		})
	})
	t.Run("seed", func(t *testing.T) {
		t.Parallel()
		testcluster.Run(t, testcluster.Options{Nodes: 1, Seed: 42}, func(t *testing.T, c *testcluster.Cluster) {
			if c.Seed() != 42 {
				t.Errorf("seed %d", c.Seed())
			}
		})
	})
	t.Run("latency", func(t *testing.T) {
		t.Parallel()
		far := testcluster.Options{Nodes: 1, MinLatency: 50 * time.Millisecond, MaxLatency: 50 * time.Millisecond}
		testcluster.Run(t, far, func(t *testing.T, c *testcluster.Cluster) {
			cl := c.Client()
			expectService(t, cl.Client)
			began := time.Now()
			acquired(t, cl, "s")
			if took := time.Since(began); took < 100*time.Millisecond || took > 150*time.Millisecond {
				t.Errorf("a call with 50 ms of latency each way took %v", took)
			}
		})
	})
	t.Run("each node is tuned", func(t *testing.T) {
		t.Parallel()
		var tuned []string
		tune := func(cfg *cluster.Config) { tuned = append(tuned, cfg.ID) }
		testcluster.Run(t, testcluster.Options{Nodes: 2, Tune: tune}, func(t *testing.T, c *testcluster.Cluster) {
			if got := strings.Join(tuned, " "); got != "n1 n2" {
				t.Errorf("tuned nodes: %s, want n1 n2", got)
			}
		})
	})
}

func TestClusterInRealTime(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := testcluster.New(t, testcluster.Options{ElectionTimeout: 50 * time.Millisecond})
	cl := c.Client()
	hold := acquired(t, cl, "s")
	old := c.Leader().ID()
	c.Kill(old)
	awaitOtherLeader(c, old)
	expectStillHeld(t, cl.Client, hold)
	c.Start(old)
	expectService(t, cl.Client)
}

// The empty name selects the default log store.
func TestRestartFromFiles(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for _, store := range []cluster.LogStore{"", cluster.WAL, cluster.BoltDB} {
		t.Run(string(store), func(t *testing.T) {
			t.Parallel()
			testcluster.Run(t, testcluster.Options{OnDisk: true, LogStore: store}, func(t *testing.T, c *testcluster.Cluster) {
				hold := acquired(t, c.Client(), "s")
				for _, id := range c.IDs() {
					c.Kill(id)
				}
				for _, id := range c.IDs() {
					c.Restart(id) // reads everything from the files
				}
				expectStillHeld(t, c.Client().Client, hold)
			})
		})
	}
}

func TestLogsAreShownWhenATestFails(t *testing.T) {
	testutil.Slow(t)
	const line = "entering follower state" // logged by raft when a node starts
	for _, c := range []struct {
		name  string
		fail  bool
		level hclog.Level
		shown bool
	}{
		{"passed", false, 0, false},
		{"failed", true, 0, true},
		{"failed with log level Warn", true, hclog.Warn, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				o := runInnerTest(t, func(tb testing.TB) {
					expectService(tb, testcluster.New(tb, testcluster.Options{Seed: 42, LogLevel: c.level}).Client().Client)
					if c.fail {
						tb.Error("on purpose")
					}
				})
				if got := strings.Contains(o.text(), line); got != c.shown {
					t.Errorf("logs shown: %v, want %v:\n%s", got, c.shown, o.text())
				}
				if !c.fail && o.text() != "" {
					t.Errorf("a passing test printed:\n%s", o.text())
				}
				if c.shown {
					o.expectFailure(t, "seed 42", "n1", "n2", "n3")
				}
			})
		})
	}
}
