package compat_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// makeLeader transfers the leadership until a node leads. The exit code does not show that, because the command of abcf784b
// also succeeds if another node wins the election.
func makeLeader(t *testing.T, program, id string, flags []string) {
	t.Helper()
	args := append([]string{"transfer-leadership", id, "-o", "json"}, flags...)
	testutil.Eventually(t, "node "+id+" leads", func() error {
		cmd := exec.Command(program, args...)
		var stderr bytes.Buffer
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		if err != nil {
			return fmt.Errorf("%w: %s", err, &stderr)
		}
		var result struct{ Leader string }
		if err := json.Unmarshal(out, &result); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		if result.Leader != id {
			return fmt.Errorf("node %s leads", result.Leader)
		}
		return nil
	})
}

func TestCLITransferIsRepeatedIfAnotherNodeWins(t *testing.T) {
	dir := t.TempDir()
	program := filepath.Join(dir, "semanode")
	write(t, program, `#!/bin/sh
cd "$(dirname "$0")"
if [ -e leader ]; then echo n2 >leader; else echo n1 >leader; fi
echo "{\"leader\": \"$(cat leader)\"}"
`)
	if err := os.Chmod(program, 0o700); err != nil {
		t.Fatal(err)
	}
	makeLeader(t, program, "n2", nil)
	leader, err := os.ReadFile(filepath.Join(dir, "leader"))
	if err != nil || string(leader) != "n2\n" {
		t.Errorf("the leader is %q (%v), want n2", leader, err)
	}
}
