package journal

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testkit/fsmsnapshot"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// replicaState is a snapshot of a node's state machine, and the index of the last entry in it.
type replicaState struct {
	id       string
	index    uint64
	snapshot []byte
}

// replicaStates returns the state of every node, ordered by index.
func replicaStates(replicas map[string]*fsm.Machine) ([]replicaState, error) {
	var states []replicaState
	for id, machine := range replicas {
		for { // retry if an entry is applied during the snapshot
			index := machine.Facts().Index
			data, err := fsmsnapshot.Of(machine)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", id, err)
			}
			if machine.Facts().Index == index {
				// Index 0 means that no entry followed a restore, so the node must have the final state.
				states = append(states, replicaState{id, cmp.Or(index, math.MaxUint64), data})
				break
			}
		}
	}
	slices.SortFunc(states, func(a, b replicaState) int { return cmp.Compare(a.index, b.index) })
	return states, nil
}

// CompareReplicas returns an error if a node's state differs from a replay of the committed log up to
// the same index.
func (j *Journal) CompareReplicas(log oracle.Journal, replicas map[string]*fsm.Machine) error {
	states, err := replicaStates(replicas)
	if err != nil {
		return err
	}
	replayed := fsm.New()
	last := uint64(0)
	for _, got := range states {
		if len(log) > 0 && got.index != math.MaxUint64 && got.index > log[len(log)-1].Index { // committed since the log was read
			if log, err = j.Committed(got.index); err != nil {
				return err
			}
		}
		for _, e := range log {
			if e.Index <= last || e.Index > got.index {
				continue
			}
			data, err := fsm.AppendBatch(nil, e.Batch)
			if err != nil {
				return err
			}
			replayed.Apply(&raft.Log{Type: raft.LogCommand, Index: e.Index, Term: e.Term, Data: data})
			last = e.Index
		}
		want, err := fsmsnapshot.Of(replayed)
		if err != nil {
			return err
		}
		if !bytes.Equal(got.snapshot, want) {
			return fmt.Errorf("the state of %s differs from a replay of the committed log: its snapshot has %d bytes, the replay's has %d",
				got.id, len(got.snapshot), len(want))
		}
	}
	return nil
}
