//go:build failpoint

package cluster_test

import (
	"os"
	"testing"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/lib/failpoint"
)

// If unsyncedEnv is set, a node in a child process acknowledges writes without syncing its log.
const unsyncedEnv = "SEMA_TEST_UNSYNCED"

func init() {
	setFailpoints = func() {
		if os.Getenv(unsyncedEnv) != "" {
			failpoint.Set(failpoint.UnsyncedLog)
		}
	}
}

// The power-cut test must detect a node that does not sync its log, and a disk that ignores flushes.
func TestFailpointPowerCuts(t *testing.T) {
	for _, store := range []cluster.LogStore{cluster.WAL, cluster.BoltDB} {
		t.Run(string(store)+" without sync", func(t *testing.T) {
			t.Setenv(unsyncedEnv, "1")
			expectLossDetected(t, newPowerCutCluster(t, 1, store))
		})
		t.Run(string(store)+" with ignored flushes", func(t *testing.T) {
			c := newPowerCutCluster(t, 1, store)
			c.powerOn() // creates the directories while flushes still work
			c.verify(t)
			for _, disk := range c.disks {
				disk.IgnoreFlush()
			}
			c.startLoad()
			c.cutPower()
			expectLossDetected(t, c)
		})
	}
}

// expectLossDetected cuts the power until the ledger reports a loss or a node fails to start.
func expectLossDetected(t *testing.T, c *powerCutCluster) {
	t.Helper()
	for range 20 {
		if err := c.tryPowerOn(); err != nil {
			t.Logf("detected after %d cuts: a node does not start: %v", c.cuts, err)
			return
		}
		if violations := c.ledger.verify(t, c.client); len(violations) > 0 {
			t.Logf("detected after %d cuts: %d violations, such as: %s", c.cuts, len(violations), violations[0])
			return
		}
		c.startLoad()
		c.cutPower()
	}
	t.Error("no loss was detected")
}
