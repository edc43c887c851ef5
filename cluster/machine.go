package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/cluster/internal/consensus"
	"github.com/semanode/sema/cluster/internal/metrics"
	"github.com/semanode/sema/fsm"
)

// replicatedMachine adapts the state machine to Raft. If a snapshot cannot be restored, it shuts the
// node down, because Raft has already stored the snapshot and would continue with the old state.
//
// It also records the committed membership, which Raft reports only to the state machine. The result of
// GetConfiguration may be uncommitted, and lacks its index.
type replicatedMachine struct {
	*fsm.Machine
	node *Node
}

var _ raft.ConfigurationStore = replicatedMachine{}

func (m replicatedMachine) Apply(log *raft.Log) any { return m.node.leaderEnv.Apply(log) }

func (m replicatedMachine) StoreConfiguration(index uint64, c raft.Configuration) {
	m.node.members.set(index, c)
}

func (m replicatedMachine) Restore(snapshot io.ReadCloser) error {
	began := time.Now()
	earliestEnd := m.node.history.EarliestEnd()
	if err := m.Machine.Restore(snapshot); err != nil {
		m.node.fail(m.node.memory.Explain(fmt.Errorf("cannot restore snapshot: %w", err)))
		return err
	}
	metas, err := m.node.disk.List()
	if err != nil {
		return err
	}
	if len(metas) > 0 { // the first is the newest, which was just restored
		m.node.history.Restored(metas[0].Index, earliestEnd)
		m.node.space.RecordSnapshot(metas[0].Size)
		m.node.members.set(metas[0].ConfigurationIndex, metas[0].Configuration)
	}
	m.node.counters.Snapshots.Restored.Add(1)
	m.node.log.Info("snapshot restored", "holds", m.Counts().Holds, "took", time.Since(began).String())
	return nil
}

func (m replicatedMachine) Snapshot() (raft.FSMSnapshot, error) {
	snapshot, err := m.Machine.Snapshot()
	if err != nil {
		return nil, err
	}
	return meteredSnapshot{snapshot, m.node}, nil
}

// meteredSnapshot counts and logs a snapshot when it is written. It only counts failures, because Raft
// logs and retries them.
type meteredSnapshot struct {
	raft.FSMSnapshot
	node *Node
}

// countedSnapshots counts the snapshots that cannot be created.
type countedSnapshots struct {
	raft.SnapshotStore
	counters *metrics.Counters
}

func (s countedSnapshots) Create(
	version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, trans raft.Transport,
) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(version, index, term, members, membersIndex, trans)
	if err != nil {
		s.counters.Snapshots.Failed.Add(1)
	}
	return sink, err
}

func (s meteredSnapshot) Persist(to raft.SnapshotSink) error {
	ctx, cancel := context.WithTimeout(context.Background(), historyFlushTimeout)
	s.node.history.Flush(ctx)
	cancel()
	began := time.Now()
	counted := &countedSink{SnapshotSink: to}
	m := &s.node.counters.Snapshots
	if err := s.FSMSnapshot.Persist(counted); err != nil {
		if !errors.Is(err, consensus.ErrSuperseded) {
			m.Failed.Add(1)
		}
		return err
	}
	took := time.Since(began)
	m.Taken.Add(1)
	m.Bytes.Store(counted.bytes)
	m.Took.Store(int64(took))
	s.node.space.RecordSnapshot(counted.bytes)
	s.node.log.Info("snapshot taken", "id", to.ID(), "bytes", counted.bytes, "took", took.String())
	return nil
}

type countedSink struct {
	raft.SnapshotSink
	bytes int64
}

func (s *countedSink) Write(p []byte) (int, error) {
	n, err := s.SnapshotSink.Write(p)
	s.bytes += int64(n)
	return n, err
}
