package consensus

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// repairPeriod limits how often a leader replaces its snapshot, because a faulty disk may damage each new one too.
const repairPeriod = 5 * time.Minute

var errSnapshotMissing = errors.New("the latest snapshot is missing")

// snapshotRepair takes a new snapshot if the leader cannot read the one that a follower needs. Raft would retry until
// the next snapshot is due, which can take hours, and the follower could not catch up meanwhile (hashicorp/raft
// issue 522). A leader calls List and Open only to send a snapshot.
type snapshotRepair struct {
	raft.SnapshotStore
	log  hclog.Logger
	raft atomic.Pointer[raft.Raft] // nil until raft runs

	mu   sync.Mutex
	next time.Time // when the next replacement may begin
}

// List implements [raft.SnapshotStore]. An older snapshot is no substitute for the latest, because the log may no longer
// have the entries between them.
func (s *snapshotRepair) List() ([]*raft.SnapshotMeta, error) {
	latest := s.latestIndex() // read first, because raft records a snapshot after the store has it
	metas, err := s.SnapshotStore.List()
	switch {
	case err != nil:
		s.replace(err)
	case len(metas) == 0, metas[0].Index < latest:
		s.replace(errSnapshotMissing)
	}
	return metas, err
}

// Open implements [raft.SnapshotStore].
func (s *snapshotRepair) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, content, err := s.SnapshotStore.Open(id)
	if err != nil {
		s.replace(err)
	}
	return meta, content, err
}

// latestIndex returns the index of the latest snapshot that raft has written or restored, or 0 if it is unknown.
func (s *snapshotRepair) latestIndex() uint64 {
	r := s.raft.Load()
	if r == nil {
		return 0
	}
	return stat(r.Stats(), "last_snapshot_index")
}

// replace starts a snapshot if this node is the leader. It does not wait for the result, which raft logs.
func (s *snapshotRepair) replace(cause error) {
	r := s.raft.Load()
	leading := r != nil && r.State() == raft.Leader
	if !leading || !s.allowReplacement() {
		return
	}
	s.log.Warn("cannot read the snapshot that a follower needs, taking a new one", "error", cause)
	r.Snapshot()
}

// allowReplacement returns true at most once per repairPeriod.
func (s *snapshotRepair) allowReplacement() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if now.Before(s.next) {
		return false
	}
	s.next = now.Add(repairPeriod)
	return true
}
