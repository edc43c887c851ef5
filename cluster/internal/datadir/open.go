package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/semanode/sema/cluster/internal/disklog"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/server/host"
)

// Options configures [Open].
type Options struct {
	Dir    string
	Record BootstrapRecord // as read from Dir
	// Level is the highest feature level that the node supports; see package fsm.
	Level int
	// MaxState limits the memory of the state, in bytes. Zero means no limit.
	MaxState uint64
	// SegmentSize is the size of a [WAL] segment in bytes. Zero selects [disklog.DefaultSegmentSize].
	SegmentSize uint32
	// Short reports whether the disk has too little free space for the log. If so, Open removes all but
	// the newest snapshot first.
	Short  func() bool
	Logger hclog.Logger
}

// Disk is an open data directory, with the log, the votes and the snapshots. It is locked against other processes
// until it is closed.
type Disk struct {
	raft.LogStore
	raft.StableStore
	*SnapshotStore

	// Segments is the log if that is in a [WAL], and nil if it is in BoltDB.
	Segments *disklog.Log

	bolt  *boltStore
	close func() error
}

var _ host.Disk = (*Disk)(nil)

// Close implements [io.Closer].
func (d *Disk) Close() error { return d.close() }

// Reusable returns the number of free bytes inside BoltDB's file. The file itself never shrinks.
func (d *Disk) Reusable() uint64 {
	return uint64(max(0, d.bolt.Stats().FreePageN)) * uint64(os.Getpagesize())
}

// Open opens a claimed directory for its node. It first checks everything in it, and removes what an interrupted
// restore, conversion or snapshot has left behind.
func Open(o Options) (_ *Disk, err error) {
	defer func() { err = explainPermission(o.Dir, err) }()
	if err := endRestore(o.Dir, o.Record); err != nil {
		return nil, err
	}
	if o.Record.Bootstrapped {
		if err := check(o.Dir, o.Record.Store(), o.Level, o.MaxState); err != nil {
			return nil, err
		}
	}
	bolt, err := openBolt(o.Dir, false)
	if err != nil {
		return nil, err
	}
	d := &Disk{StableStore: bolt, bolt: bolt, close: bolt.Close}
	if err := d.open(o); err != nil {
		return nil, errors.Join(err, d.close())
	}
	return d, nil
}

// open opens everything except d.bolt, which is open already.
func (d *Disk) open(o Options) error {
	if err := checkRecordUnchanged(o.Dir, o.Record); err != nil {
		return err
	}
	if err := finishConversion(o.Dir, d.bolt, o.Record.Store(), o.Logger); err != nil {
		return fmt.Errorf("data directory %s: %w", o.Dir, err)
	}
	snapshots, covered, err := openSnapshots(o)
	if err != nil {
		return fmt.Errorf("snapshots in %s: %w", filepath.Join(o.Dir, snapshotDir), err)
	}
	log, closeLog, err := openLog(o, d.bolt, covered)
	if err != nil {
		return err
	}
	d.LogStore = log
	d.SnapshotStore = snapshots
	d.close = closeLog
	d.Segments, _ = log.(*disklog.Log)
	if err := RemoveStaleLog(log, snapshots); err != nil {
		return fmt.Errorf("the log in %s: %w", o.Dir, err)
	}
	return removeMissingMark(o.Dir) // last, when the data is known to be complete
}

// openStopped checks the directory of a stopped node and opens its raft.db. No node can start there
// until that is closed. ifUnused ends the error for a directory that was never used.
func openStopped(dir string, readOnly bool, ifUnused string) (BootstrapRecord, *boltStore, error) {
	f, err := ReadRecord(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return f, nil, fmt.Errorf("%s is not a node's data directory: it has no %s", dir, RecordFile)
	}
	if err != nil {
		return f, nil, err
	}
	if !f.Bootstrapped {
		return f, nil, fmt.Errorf("data directory %s was never used: %s", dir, ifUnused)
	}
	if err := check(dir, f.Store(), fsm.Level, 0); err != nil {
		return f, nil, err
	}
	bolt, err := openBolt(dir, readOnly)
	if err != nil {
		return f, nil, err
	}
	if err := checkRecordUnchanged(dir, f); err != nil {
		return f, nil, errors.Join(err, bolt.Close())
	}
	return f, bolt, nil
}

// checkRecordUnchanged verifies that node.json has not changed since it was read, which happened
// before the directory was locked. A conversion may have run in between.
func checkRecordUnchanged(dir string, f BootstrapRecord) error {
	now, err := ReadRecord(dir)
	if err == nil && now != f {
		return fmt.Errorf("data directory %s was just modified by another process: try again", dir)
	}
	return err
}

// RemoveStaleLog removes the entries that an installed snapshot replaced, in case the node crashed
// before raft removed them. Some of them may never have been committed, and the log could not continue
// after the snapshot without a gap.
func RemoveStaleLog(log raft.LogStore, snapshots raft.SnapshotStore) error {
	metas, err := snapshots.List()
	if err != nil || len(metas) == 0 {
		return err
	}
	snapshot := metas[0]
	first, err := log.FirstIndex()
	if err != nil || first == 0 || first > snapshot.Index {
		return err
	}
	last, err := log.LastIndex()
	if err != nil {
		return err
	}
	var entry raft.Log
	err = log.GetLog(snapshot.Index, &entry)
	switch {
	case errors.Is(err, raft.ErrLogNotFound): // there is a gap, and entries after it, if any, came after the snapshot
		return log.DeleteRange(first, min(snapshot.Index, last))
	case err != nil || entry.Term == snapshot.Term:
		return err
	}
	return log.DeleteRange(first, last) // the log conflicts with the snapshot
}

// Size returns the size of the files with the log, term and vote, or -1 if it cannot be read.
func Size(dir string) int64 {
	info, err := os.Stat(filepath.Join(dir, boltFile))
	if err != nil {
		return -1
	}
	sum := info.Size()
	wal := filepath.Join(dir, walDir)
	if !exists(wal) {
		return sum
	}
	err = filepath.WalkDir(wal, func(_ string, entry os.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		if info, err := entry.Info(); err == nil { // an error means that the file was removed just now
			sum += info.Size()
		}
		return nil
	})
	if err != nil {
		return -1
	}
	return sum
}
