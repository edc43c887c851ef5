//go:build failpoint

package testcluster

import (
	"testing"

	"github.com/semanode/sema/internal/lib/failpoint"
)

// Without health checks of silent connections, calls and waits take far longer.
func TestFailpointSilentNodes(t *testing.T) {
	failpoint.Set(failpoint.SilentNodes)
	defer failpoint.Set(failpoint.Nothing)
	Run(t, Options{Seed: 1}, func(t *testing.T, c *Cluster) {
		calls, waits := vanishLeaders(t, c, 3, nil)
		if median(calls) < newCallLimit || median(waits) < waiterLimit {
			t.Errorf("not detected: new calls took %s, waiters %s", formatDurations(calls), formatDurations(waits))
		}
	})
	Run(t, Options{Seed: 1}, func(t *testing.T, c *Cluster) {
		if took := cutOffFromLeader(t, c); took[0] < newCallLimit {
			t.Errorf("not detected: calls of a client partitioned from the leader took %s", formatDurations(took))
		}
	})
}
