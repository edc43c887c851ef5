package consensus

import (
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// machine adapts the state machine for raft.
type machine struct {
	raft.ConfigurationStore
	log          *asyncLogStore
	ownSnapshots *ownSnapshots
	backoff      *backoff
	applied      atomic.Uint64 // number of entries applied since startup
}

func (m *machine) Apply(entry *raft.Log) any {
	m.applied.Add(1)
	return m.ConfigurationStore.Apply(entry)
}

func (m *machine) StoreConfiguration(index uint64, members raft.Configuration) {
	m.ConfigurationStore.StoreConfiguration(index, members)
	m.backoff.retainMembers(members)
}

func (m *machine) Snapshot() (raft.FSMSnapshot, error) {
	s, err := m.ConfigurationStore.Snapshot()
	if err != nil {
		return nil, err
	}
	return m.ownSnapshots.begin(flushedSnapshot{s, m.log})
}

// flushedSnapshot flushes the log before it is persisted, so that a snapshot is never ahead of the log.
type flushedSnapshot struct {
	raft.FSMSnapshot
	log *asyncLogStore
}

func (s flushedSnapshot) Persist(to raft.SnapshotSink) error {
	if err := s.log.flush(); err != nil {
		return err
	}
	return s.FSMSnapshot.Persist(to)
}
