package testcluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/testcluster/history"
	"github.com/semanode/sema/transport"
)

// settle waits until every node runs and has applied the whole log, and returns the index of the
// last entry. It checks this twice, a second apart, because raft counts entries as applied once
// they are handed to the state machine, which may still be busy with them.
func (c *Cluster) settle() (applied uint64, err error) {
	for before := uint64(0); ; before = applied {
		if applied, err = c.caughtUp(); err != nil || applied == before {
			return applied, err
		}
		<-time.After(time.Second)
	}
}

func (c *Cluster) caughtUp() (applied uint64, err error) {
	err = c.await("all nodes have applied the same log", func() error {
		for i, m := range c.machines {
			n := m.running()
			if err := m.diskLossErr(); err != nil {
				return err
			}
			if n == nil {
				return fmt.Errorf("%s is not running: %w", m.id, m.cause())
			}
			st := nodeStatus(n)
			if i == 0 {
				applied = st.AppliedIndex
			}
			if st.AppliedIndex != applied || st.CommitIndex != applied {
				return fmt.Errorf("%s has applied index %d and commit index %d; another node has applied index %d", m.id, st.AppliedIndex, st.CommitIndex, applied)
			}
		}
		if c.leading() == nil {
			return errors.New("no leader")
		}
		return nil
	})
	return applied, err
}

// compareReplicas reports a node whose state differs from that of a new state machine to which the
// log was applied.
func (c *Cluster) compareReplicas(log history.Journal) error {
	replayed := fsm.New()
	for _, e := range log {
		data, err := fsm.AppendBatch(nil, e.Batch)
		if err != nil {
			return err
		}
		replayed.Apply(&raft.Log{Type: raft.LogCommand, Index: e.Index, Term: e.Term, Data: data})
	}
	want, err := snapshotOf(replayed)
	if err != nil {
		return err
	}
	for _, m := range c.machines {
		got, err := snapshotOf(m.replica())
		if err != nil {
			return fmt.Errorf("%s: %w", m.id, err)
		}
		if !bytes.Equal(got, want) {
			return fmt.Errorf("the state of %s differs from a replay of the committed log: its snapshot has %d bytes, the replay's has %d", m.id, len(got), len(want))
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

// memorySink is a [raft.SnapshotSink] in memory.
type memorySink struct{ bytes.Buffer }

var _ raft.SnapshotSink = (*memorySink)(nil)

// ID implements [raft.SnapshotSink], as do the methods below.
func (*memorySink) ID() string { return "memory" }

// Cancel does nothing: the snapshot is not used after an error.
func (*memorySink) Cancel() error { return nil }

// Close implements [io.Closer].
func (*memorySink) Close() error { return nil }

var _ io.WriteCloser = (*memorySink)(nil)

// linesEmpty waits until nobody is waiting in line.
func (c *Cluster) linesEmpty(cl *Client) error {
	return c.await("every queue is empty", func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		page, err := cl.List(ctx, transport.ListRequest{})
		if err != nil {
			return err
		}
		for _, info := range page.Infos {
			if info.Waiting > 0 {
				return fmt.Errorf("%d waiters are queued for %s", info.Waiting, info.Name)
			}
		}
		return nil
	})
}
