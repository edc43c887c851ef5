//go:build failpoint

package testcluster

import (
	"testing"

	"github.com/semanode/sema/internal/lib/failpoint"
)

func TestFailpointKeepBackoff(t *testing.T) {
	failpoint.Set(failpoint.KeepBackoff)
	defer failpoint.Set(failpoint.Nothing)
	for _, s := range reconnectScenarios {
		t.Run(s.name, func(t *testing.T) {
			if took := slowestRound(t, 10, s.round); took <= s.limit {
				t.Errorf("the slowest round took %v, so the scenario does not detect the bug", took)
			}
		})
	}
}

func TestFailpointSilentGrant(t *testing.T) {
	failpoint.Set(failpoint.SilentGrant)
	defer failpoint.Set(failpoint.Nothing)
	for _, path := range waitPaths {
		t.Run(path.name, func(t *testing.T) {
			if owner := ownerBehindSilentFollower(t, path.access, path.wait); owner != "waiter" {
				t.Errorf("the lock is held by %q, so the scenario does not detect the bug", owner)
			}
		})
	}
}
