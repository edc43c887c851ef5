//go:build unix

package process

import (
	"os/exec"
	"testing"
)

func TestHasEndedOnlyAfterExit(t *testing.T) {
	child := exec.Command("cat")
	input, err := child.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	// Without root, the check of process 1 is denied. IDs below 1 would select process groups.
	for _, pid := range []int{child.Process.Pid, 1, 0, -(1 << 30)} {
		if HasEnded(pid) {
			t.Errorf("process %d has ended", pid)
		}
	}

	input.Close()
	if err := child.Wait(); err != nil {
		t.Fatalf("the check has disturbed the process: %v", err)
	}
	if !HasEnded(child.Process.Pid) {
		t.Error("the process has not ended after its exit")
	}
}
