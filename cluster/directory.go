package cluster

import (
	"context"
	"io"

	"github.com/semanode/sema/cluster/internal/datadir"
	"github.com/semanode/sema/cluster/internal/member"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/server/backup"
)

// This file has the operations on the data directory of a stopped node. Package datadir implements
// them. Its types are repeated here so that they appear in this package's documentation.

// Founding is the bootstrap record of a data directory: it identifies the node and cluster that the
// directory belongs to. It is written on the node's first start and checked on every later start.
type Founding struct {
	NodeID      string
	ClusterName string
	ClusterID   string // hexadecimal; the same on every node of the cluster
	Peers       []Peer // the initial members
	Generation  uint64 // of the restore that created the cluster, or 0
}

// ReadFounding returns the bootstrap record of a data directory. If the directory has not been used
// yet, the error matches [fs.ErrNotExist].
func ReadFounding(dir string) (Founding, error) {
	f, err := datadir.ReadRecord(dir)
	if err != nil {
		return Founding{}, err
	}
	peers, err := ParsePeers(f.Peers)
	return Founding{NodeID: f.NodeID, ClusterName: f.ClusterName, ClusterID: f.ClusterID, Peers: peers, Generation: f.Generation()}, err
}

// LogStore selects how the Raft log is stored on disk. The term and vote are always stored in
// raft.db.
type LogStore string

// The log stores. See docs/operating/operations.md for a comparison.
const (
	// WAL stores the log in append-only segment files. An append takes one fsync.
	WAL LogStore = "wal"
	// BoltDB stores the log in the same B+tree file as the term and vote. An append takes two
	// fsyncs.
	BoltDB LogStore = "boltdb"

	DefaultLogStore = WAL // used for new data directories
)

func (s LogStore) validate(field string) error {
	if s != WAL && s != BoltDB {
		return member.Invalid(field, string(s), string(WAL)+" or "+string(BoltDB))
	}
	return nil
}

// ConvertLog converts the log in a data directory to another log store. The node must be stopped
// and its data undamaged. ConvertLog writes the new log next to the old one, compares them entry by
// entry, and then switches atomically, so it is safe to interrupt at any time, even by a power
// failure. The next conversion or node start removes any leftover files.
//
// If progress is not nil, it is called periodically with the number of entries written or verified
// so far, and the total.
func ConvertLog(ctx context.Context, dir string, to LogStore, progress func(done, all uint64)) error {
	if err := to.validate("to"); err != nil {
		return err
	}
	return datadir.Convert(ctx, dir, datadir.LogStore(to), progress)
}

// SaveDirectory writes a backup of a stopped node's data directory, in the format that
// [ReadBackup] reads. Use it to recover when a majority of the nodes is permanently lost. It does
// not modify the directory.
//
// The backup contains everything in this node's log, including unacknowledged entries, but no
// entries that never reached the node. If several nodes survived, use the one whose last entry has
// the highest term and, among those, the highest index: it has everything that the others have.
//
// If progress is not nil, it is called periodically with the number of log entries applied so far,
// and the total.
func SaveDirectory(ctx context.Context, dir string, to io.Writer, progress func(done, all uint64)) error {
	return datadir.Backup(ctx, dir, to, progress)
}

// BackupSummary describes a backup file.
type BackupSummary = backup.Summary

// ReadBackup reads a whole backup into a new machine, verifies all checksums, and checks that the
// header matches the state. The machine must not be used after an error.
func ReadBackup(from io.Reader, machine *fsm.Machine) (BackupSummary, error) {
	return datadir.ReadBackup(from, machine)
}
