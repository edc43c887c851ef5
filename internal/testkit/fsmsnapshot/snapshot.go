// Package fsmsnapshot writes the snapshot of a state machine to memory.
package fsmsnapshot

import (
	"bytes"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/fsm"
)

// Of returns the encoded snapshot of a state machine.
func Of(machine *fsm.Machine) ([]byte, error) {
	snapshot, err := machine.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snapshot.Release()
	sink := new(memorySink)
	err = snapshot.Persist(sink)
	return sink.Bytes(), err
}

// memorySink is an in-memory [raft.SnapshotSink].
type memorySink struct{ bytes.Buffer }

var _ raft.SnapshotSink = (*memorySink)(nil)

func (*memorySink) ID() string { return "memory" }

func (*memorySink) Cancel() error { return nil }

func (*memorySink) Close() error { return nil }
