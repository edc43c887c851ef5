package datadir

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/cluster/internal/member"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/server/backup"
)

// ReadBackup reads a whole backup into a new machine, and verifies all checksums. It also compares the backup's
// header with the state that it has read. After an error the machine must not be used.
func ReadBackup(from io.Reader, machine *fsm.Machine) (backup.Summary, error) {
	summary, err := backup.Read(from, func(state io.Reader) error {
		return machine.Restore(io.NopCloser(state))
	})
	if err != nil {
		return summary, err
	}
	if err := machine.Examine(); err != nil {
		return summary, fmt.Errorf("%w: %w", backup.ErrDamaged, err)
	}
	claimed := summary.Header.Facts
	actual := machine.Facts()
	actual.Index, actual.Term = claimed.Index, claimed.Term
	if claimed != actual {
		return summary, fmt.Errorf("%w: the header describes %+v, but the content is %+v", backup.ErrDamaged, claimed, actual)
	}
	return summary, nil
}

// BackupMembers converts a membership into the form that backups have.
func BackupMembers(c raft.Configuration) []backup.Member {
	members := make([]backup.Member, len(c.Servers))
	for i, s := range c.Servers {
		members[i] = backup.Member{ID: member.NodeID(s.ID), RaftAddr: string(s.Address), Voter: s.Suffrage == raft.Voter}
	}
	return members
}

// Backup writes a backup of a stopped node's directory, without modifying the directory. The backup
// includes the node's whole log, even entries that were never acknowledged.
//
// If progress is not nil, it is called periodically with the number of log entries applied so far, and
// the total.
func Backup(ctx context.Context, dir string, to io.Writer, progress func(done, all uint64)) (err error) {
	record, bolt, err := openStopped(dir, true, "there is nothing to back up")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, bolt.Close()) }()
	b := offlineBackup{dir: dir, machine: fsm.New(), progress: progress}
	if b.log, err = readLog(dir, bolt, record.Store()); err != nil {
		return err
	}
	if err := b.replay(ctx); err != nil {
		return fmt.Errorf("data directory %s: %w", dir, err)
	}
	state, err := b.machine.Backup()
	if err != nil {
		return err
	}
	defer state.Release()
	h := backup.Header{ClusterName: record.ClusterName, NodeID: record.NodeID, Source: backup.Directory,
		Members: BackupMembers(b.members), Taken: time.Now(), Facts: state.Facts()}
	h.Facts.Index, h.Facts.Term = b.index, b.term
	founded := false
	if h.ClusterID, founded = record.Cluster(); !founded {
		return fmt.Errorf("data directory %s was never used: its cluster was not bootstrapped", dir)
	}
	return backup.Write(to, h, state.WriteSnapshot)
}

// offlineBackup is a backup of a stopped node's directory in progress.
type offlineBackup struct {
	dir      string
	log      storedLog
	machine  *fsm.Machine
	progress func(done, all uint64)

	index, term uint64 // of the last entry
	members     raft.Configuration
}

// replay rebuilds the state from the newest snapshot and all entries after it.
func (b *offlineBackup) replay(ctx context.Context) error {
	if err := b.restoreSnapshot(); err != nil {
		return err
	}
	last, err := b.log.LastIndex()
	if err != nil {
		return err
	}
	if continues, err := b.logContinues(); err != nil || !continues {
		return err
	}
	begin := b.index
	for b.index < last {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := b.apply(b.index + 1); err != nil {
			return err
		}
		if done := b.index - begin; b.progress != nil && done%convertBatch == 0 {
			b.progress(done, last-begin)
		}
	}
	return nil
}

func (b *offlineBackup) restoreSnapshot() error {
	snapshots, err := snapshotStore(b.dir, nullLogger)
	if err != nil {
		return err
	}
	metas, err := snapshots.List()
	if err != nil || len(metas) == 0 {
		return err
	}
	meta, content, err := snapshots.Open(metas[0].ID)
	if err != nil {
		return err
	}
	b.index = meta.Index
	b.term = meta.Term
	b.members = meta.Configuration
	return b.machine.Restore(content)
}

// logContinues reports whether the log continues the snapshot. It does not if the node crashed after
// receiving a snapshot and before removing the old log; see RemoveStaleLog.
func (b *offlineBackup) logContinues() (bool, error) {
	var entry raft.Log
	first, err := b.log.FirstIndex()
	if err != nil || first == 0 || b.index == 0 || first > b.index {
		return true, err
	}
	err = b.log.GetLog(b.index, &entry)
	if errors.Is(err, raft.ErrLogNotFound) {
		return true, nil // there is a gap, and the entries after it came after the snapshot
	}
	return entry.Term == b.term, err
}

func (b *offlineBackup) apply(index uint64) error {
	var entry raft.Log
	if err := b.log.GetLog(index, &entry); err != nil {
		return fmt.Errorf("log entry %d: %w", index, err)
	}
	switch entry.Type {
	case raft.LogCommand:
		if err := b.machine.Follow(&entry); err != nil {
			return err
		}
	case raft.LogConfiguration:
		members, err := decodeMembership(&entry)
		if err != nil {
			return fmt.Errorf("log entry %d: %w", index, err)
		}
		b.members = members
	}
	b.index, b.term = entry.Index, entry.Term
	return nil
}
