//go:build failpoint

package testcluster

import (
	"testing"

	"github.com/semanode/sema/internal/lib/failpoint"
)

func TestFailpointWholeRenewalLosesLocks(t *testing.T) {
	failpoint.Set(failpoint.WholeRenewal)
	defer failpoint.Set(failpoint.Nothing)
	if lostByLargeClient(t, 6000, 8) == 0 {
		t.Error("no lock was lost")
	}
}
