package consensus

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/testutil"
)

// blockedMachine is a state machine whose Apply blocks until resume is closed.
type blockedMachine struct {
	raft.MockFSM
	resume chan struct{}
}

func (m *blockedMachine) Apply(*raft.Log) any {
	<-m.resume
	return nil
}

// EndWith sets a field of raft's futures by reflection. If this test fails after an upgrade of raft,
// the field has changed: adapt EndWith, or a node's shutdown can hang.
func TestEndWithUnblocksAbandonedFutures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conf := raft.DefaultConfig()
		conf.LocalID = "n1"
		conf.LogOutput = io.Discard
		store := raft.NewInmemStore()
		snapshots := raft.NewInmemSnapshotStore()
		_, trans := raft.NewInmemTransport("n1")
		members := raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: "n1"}}}
		if err := raft.BootstrapCluster(conf, store, store, snapshots, trans, members); err != nil {
			t.Fatal(err)
		}
		machine := &blockedMachine{resume: make(chan struct{})}
		r, err := raft.NewRaft(conf, machine, store, store, snapshots, trans)
		if err != nil {
			t.Fatal(err)
		}
		defer func() {
			close(machine.resume)
			if err := r.Shutdown().Error(); err != nil {
				t.Error(err)
			}
		}()
		testutil.Receive(t, "leadership", r.LeaderCh())

		// The first three futures wait for the state machine, and the others for n2, which does not exist.
		for _, c := range []struct {
			name  string
			start func() raft.Future
		}{
			{"Apply", func() raft.Future { return r.Apply(nil, 0) }},
			{"Barrier", func() raft.Future { return r.Barrier(0) }},
			{"Snapshot", func() raft.Future { return r.Snapshot() }},
			{"AddVoter", func() raft.Future { return r.AddVoter("n2", "n2", 0, 0) }},
			{"VerifyLeader", r.VerifyLeader},
		} {
			future := c.start()
			closed := make(chan struct{})
			done := make(chan error, 1)
			EndWith(future, closed)
			go func() { done <- future.Error() }()
			if synctest.Wait(); len(done) > 0 {
				t.Fatalf("%s completed early with %v", c.name, <-done)
			}
			close(closed)
			if synctest.Wait(); len(done) == 0 {
				t.Errorf("%s still blocks: has deferError.ShutdownCh changed in raft?", c.name)
			} else if err := <-done; !errors.Is(err, raft.ErrRaftShutdown) {
				t.Errorf("%s returned %v, want %v", c.name, err, raft.ErrRaftShutdown)
			}
		}
	})
}
