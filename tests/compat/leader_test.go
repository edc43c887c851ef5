package compat_test

import (
	"fmt"
	"os/exec"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// makeLeader transfers the leadership to a node. It repeats the transfer if another node wins the election.
func makeLeader(t *testing.T, program, id string, flags []string) {
	t.Helper()
	args := append([]string{"transfer-leadership", id}, flags...)
	testutil.Eventually(t, "node "+id+" leads", func() error {
		if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
}
