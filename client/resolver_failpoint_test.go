//go:build failpoint

package client_test

import (
	"testing"

	"github.com/semanode/sema/internal/lib/failpoint"
)

// TestNodesBehindOneNameAreReplaced must fail if the client uses only one address of a name.
func TestFailpointOneAddress(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		failpoint.Set(failpoint.OneAddress)
		defer failpoint.Set(failpoint.Nothing)
		if replaceNodes(t) == nil {
			t.Error("the test passed despite the failpoint")
		}
	})
}
