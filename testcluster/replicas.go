package testcluster

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/testcluster/history"
	"github.com/semanode/sema/transport"
)

// settle waits until every node is running and has applied all entries that were committed at that
// point. It returns the highest applied index. The log may keep growing, because the leader records
// cluster time.
func (c *Cluster) settle() (applied uint64, err error) {
	err = c.await("all nodes have applied the same log", func() error {
		var all []transport.NodeStatus
		for _, m := range c.machines {
			n := m.running()
			if err := m.diskLossErr(); err != nil {
				return err
			}
			if n == nil {
				return fmt.Errorf("%s is not running: %w", m.id, m.cause())
			}
			all = append(all, nodeStatus(n))
		}
		leader := c.currentLeader()
		if leader == nil {
			return errors.New("no leader")
		}
		applied = cmp.Or(applied, nodeStatus(leader).CommitIndex)
		for i, st := range all {
			if st.AppliedIndex < applied {
				return fmt.Errorf("%s has applied index %d; the leader has committed index %d", c.machines[i].id, st.AppliedIndex, applied)
			}
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	<-time.After(time.Second) // raft counts an entry as applied once it is queued for the state machine
	for _, m := range c.machines {
		applied = max(applied, m.replica().Facts().Index)
	}
	return applied, nil
}

// replicaState is a snapshot of a node's state machine, and the index of the last entry in it.
type replicaState struct {
	id       string
	index    uint64
	snapshot []byte
}

// replicaStates returns the state of every node, ordered by index.
func (c *Cluster) replicaStates() ([]replicaState, error) {
	var states []replicaState
	for _, m := range c.machines {
		for machine := m.replica(); ; {
			index := machine.Facts().Index
			snapshot, err := snapshotOf(machine)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", m.id, err)
			}
			if machine.Facts().Index == index {
				// Index 0 means that no entry followed a restore, so the node must have the final state.
				states = append(states, replicaState{m.id, cmp.Or(index, math.MaxUint64), snapshot})
				break
			}
		}
	}
	slices.SortFunc(states, func(a, b replicaState) int { return cmp.Compare(a.index, b.index) })
	return states, nil
}

// compareReplicas returns an error if a node's state differs from a replay of the committed log up to
// the same index.
func (c *Cluster) compareReplicas(log history.Journal) error {
	states, err := c.replicaStates()
	if err != nil {
		return err
	}
	replayed, last := fsm.New(), uint64(0)
	for _, got := range states {
		if len(log) > 0 && got.index != math.MaxUint64 && got.index > log[len(log)-1].Index { // committed since the log was read
			if log, err = c.journal.committed(got.index); err != nil {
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
		want, err := snapshotOf(replayed)
		if err != nil {
			return err
		}
		if !bytes.Equal(got.snapshot, want) {
			return fmt.Errorf("the state of %s differs from a replay of the committed log: its snapshot has %d bytes, the replay's has %d", got.id, len(got.snapshot), len(want))
		}
	}
	return nil
}

func snapshotOf(machine *fsm.Machine) ([]byte, error) {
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

// ID implements [raft.SnapshotSink].
func (*memorySink) ID() string { return "memory" }

// Cancel implements [raft.SnapshotSink].
func (*memorySink) Cancel() error { return nil }

// Close implements [io.Closer].
func (*memorySink) Close() error { return nil }

var _ io.WriteCloser = (*memorySink)(nil)

// awaitEmptyQueues waits until no lock has a waiter.
func (c *Cluster) awaitEmptyQueues(cl *Client) error {
	return c.await("every queue is empty", func() error {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		for req, more := (transport.ListRequest{}), true; more; more = req.After != "" {
			page, err := cl.List(ctx, req)
			if err != nil {
				return err
			}
			for _, info := range page.Infos {
				if info.Waiting > 0 {
					return fmt.Errorf("%d waiters are queued for %s", info.Waiting, info.Name)
				}
			}
			req.After = page.Next
		}
		return nil
	})
}
