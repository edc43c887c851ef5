package datadir

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/semanode/sema/cluster/internal/boltfile"
	"github.com/semanode/sema/cluster/internal/disklog"
	"github.com/semanode/sema/internal/failpoint"
)

// LogStore says how the log is stored. Term and vote are in BoltDB in any case.
type LogStore string

// The log stores.
const (
	WAL    LogStore = "wal"    // segments, to which is only appended
	BoltDB LogStore = "boltdb" // a tree, in the file of term and vote

	DefaultLogStore = WAL // of new directories
)

const (
	boltFile = "raft.db"
	walDir   = "wal"
)

// openBolt opens the file with term and vote, and with the log unless that is in a [WAL]. The file is locked until it
// is closed, which keeps two processes from using a directory. Before it is opened for writing, it must have been
// checked read-only: bbolt then reads all pages in a goroutine of its own, where damage would end the process.
func openBolt(dir string, readOnly bool) (*raftboltdb.BoltStore, error) {
	path := filepath.Join(dir, boltFile)
	var store *raftboltdb.BoltStore
	err := boltfile.CatchFault(func() (err error) {
		store, err = raftboltdb.New(raftboltdb.Options{
			Path:   path,
			NoSync: failpoint.On(failpoint.UnsyncedLog),
			BoltOptions: &bbolt.Options{
				ReadOnly:       readOnly,
				Timeout:        time.Second,           // for the lock that another process may have
				NoFreelistSync: true,                  // otherwise every commit writes the whole freelist
				FreelistType:   bbolt.FreelistMapType, // finds free pages in O(1) after a long log was cut
			},
		})
		return err
	})
	switch {
	case errors.Is(err, bolterrors.ErrTimeout):
		return nil, fmt.Errorf("data directory %s is in use by another process", dir)
	case err != nil:
		return nil, fmt.Errorf("cannot open the log %s: %w; %s", path, err, RecoveryAdvice)
	}
	return store, nil
}

// openLog opens the log for writing. covered is the index up to which there is a snapshot. bolt must stay open as
// long as the log: close closes both.
func openLog(o Options, bolt *raftboltdb.BoltStore, covered uint64) (log raft.LogStore, close func() error, err error) {
	if o.Founding.Store() == BoltDB {
		return bolt, bolt.Close, nil
	}
	dir := filepath.Join(o.Dir, walDir)
	segments, err := disklog.Open(disklog.Options{Dir: dir, Store: bolt, SegmentSize: o.SegmentSize, Covered: covered, Logger: o.Logger.Named("disk")})
	if err != nil {
		return nil, nil, fmt.Errorf("cannot open the log %s: %w", dir, err)
	}
	return segments, func() error { return errors.Join(segments.Close(), bolt.Close()) }, nil
}

// storedLog is a log that can only be read.
type storedLog interface {
	FirstIndex() (uint64, error)
	LastIndex() (uint64, error)
	GetLog(index uint64, entry *raft.Log) error
}

// readLog opens the log in either store, for reading only.
func readLog(dir string, bolt *raftboltdb.BoltStore, store LogStore) (storedLog, error) {
	if store == BoltDB {
		return bolt, nil
	}
	log, err := disklog.Check(filepath.Join(dir, walDir), bolt)
	if err != nil {
		return nil, err
	}
	return log, nil
}

var nullLogger = hclog.NewNullLogger() // for libraries that log errors which they return as well
