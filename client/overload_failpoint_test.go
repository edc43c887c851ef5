//go:build failpoint

package client_test

import (
	"testing"

	"github.com/semanode/sema/internal/lib/failpoint"
)

// TestManyClientsOfASlowLeaderMakeProgress must fail if clients close the connections to a busy node.
func TestFailpointProbeLoop(t *testing.T) {
	failpoint.Set(failpoint.ProbeLoop)
	defer failpoint.Set(failpoint.Nothing)
	runVirtual(t, func(t *testing.T) {
		if overloadSlowLeader(t, 120, 3) == nil {
			t.Error("the test passed despite the failpoint")
		}
	})
}

// TestReleasePassesABacklogOfAcquires must fail if all calls share one stream.
func TestFailpointOneLane(t *testing.T) {
	failpoint.Set(failpoint.OneLane)
	defer failpoint.Set(failpoint.Nothing)
	runVirtual(t, func(t *testing.T) {
		if releaseBehindAcquires(t) == nil {
			t.Error("the test passed despite the failpoint")
		}
	})
}
