package consensus

import (
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// gatedMachine applies a command only after a send on its channel.
type gatedMachine struct {
	raft.ConfigurationStore
	pass chan struct{}
}

func (m gatedMachine) Apply(*raft.Log) any {
	<-m.pass
	return nil
}

func TestHasAppliedWaitsForQueuedCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFollower(t)
		f.append(2, 1, 1, 3, 3) // entry 1 is the membership, and the others are commands
		synctest.Wait()
		gated := gatedMachine{pass: make(chan struct{})}
		r := &Raft{Raft: f.raft, log: f.log, machine: &machine{onCommit: func() {}, ConfigurationStore: gated}}
		expectApplied := func(last uint64) {
			t.Helper()
			synctest.Wait()
			if !r.HasApplied(last) || r.HasApplied(last+1) {
				t.Errorf("want the entries up to %d to count as applied, and no others", last)
			}
		}

		// Raft counts both commands as applied, as it does once they are queued for r.machine.
		for _, index := range []uint64{2, 3} {
			go r.machine.Apply(&raft.Log{Index: index})
			expectApplied(index - 1)
			gated.pass <- struct{}{}
			expectApplied(index)
		}
	})
}
