package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/semanode/sema/cluster/internal/boltfile"
	"github.com/semanode/sema/cluster/internal/disklog"
	"github.com/semanode/sema/internal/lib/failpoint"
	"github.com/semanode/sema/internal/server/host"
)

// LogStore selects how the log is stored. The term and vote are always in BoltDB.
type LogStore string

// The log stores.
const (
	WAL    LogStore = "wal"    // append-only segment files
	BoltDB LogStore = "boltdb" // a B+tree in the same file as the term and vote

	DefaultLogStore = WAL // for new directories
)

const (
	boltFile = "raft.db"
	walDir   = "wal"
)

// A boltStore is an open raft.db.
type boltStore struct {
	*raftboltdb.BoltStore
	readOnly *os.File // nil if the store is writable
}

// Close closes the store. bbolt does not unlock a read-only file, so the lock would last as long as any
// copy of the descriptor, such as that of a child process between fork and exec.
func (s *boltStore) Close() error {
	if s.readOnly != nil {
		unlockFile(s.readOnly)
	}
	return s.BoltStore.Close()
}

// openBolt opens raft.db, which holds the term, the vote and, unless there is a [WAL], the log. The
// file stays locked until it is closed, so that only one process uses a directory. It must be checked
// read-only before it is opened for writing, because bbolt then reads all pages in its own goroutine,
// where damage would crash the process.
func openBolt(dir string, readOnly bool) (*boltStore, error) {
	path := filepath.Join(dir, boltFile)
	store := new(boltStore)
	openFile := func(name string, flag int, perm os.FileMode) (*os.File, error) {
		file, err := os.OpenFile(name, flag, perm)
		if readOnly {
			store.readOnly = file
		}
		return file, err
	}
	err := boltfile.CatchFault(func() (err error) {
		store.BoltStore, err = raftboltdb.New(raftboltdb.Options{
			Path:   path,
			NoSync: failpoint.On(failpoint.UnsyncedLog),
			BoltOptions: &bbolt.Options{
				ReadOnly:       readOnly,
				OpenFile:       openFile,
				Timeout:        time.Second,           // for acquiring the file lock
				NoFreelistSync: true,                  // otherwise every commit writes the whole freelist
				FreelistType:   bbolt.FreelistMapType, // finds free pages in O(1) after a long log was cut
			},
		})
		return err
	})
	switch {
	case errors.Is(err, bolterrors.ErrTimeout):
		return nil, fmt.Errorf("data directory %s is %w", dir, host.ErrDiskInUse)
	case err != nil:
		return nil, &openError{path: path, cause: err}
	}
	return store, nil
}

// An openError reports that raft.db cannot be opened.
type openError struct {
	path  string
	cause error
}

func (e *openError) Error() string {
	if isHostError(e.cause) {
		return hostError("the log "+e.path, e.cause).Error()
	}
	return fmt.Sprintf("cannot open the log %s: %v; %s", e.path, e.cause, RecoveryAdvice)
}

func (e *openError) Unwrap() error { return e.cause }

// openLog opens the log for writing. covered is the index up to which there is a snapshot. bolt must stay open as
// long as the log: close closes both.
func openLog(o Options, bolt *boltStore, covered uint64) (log raft.LogStore, close func() error, err error) {
	if o.Record.Store() == BoltDB {
		return bolt, bolt.Close, nil
	}
	dir := filepath.Join(o.Dir, walDir)
	segments, err := disklog.Open(disklog.Options{Dir: dir, Store: bolt, SegmentSize: o.SegmentSize,
		Covered: covered, Logger: o.Logger.Named("disk")})
	if err != nil {
		return nil, nil, fmt.Errorf("cannot open the log %s: %w", dir, err)
	}
	return segments, func() error { return errors.Join(segments.Close(), bolt.Close()) }, nil
}

// storedLog is a read-only log.
type storedLog interface {
	FirstIndex() (uint64, error)
	LastIndex() (uint64, error)
	GetLog(index uint64, entry *raft.Log) error
}

// indexRange returns the first and last index of a log, or zeros if it is empty.
func indexRange(log storedLog) (first, last uint64, err error) {
	if first, err = log.FirstIndex(); err != nil {
		return 0, 0, err
	}
	last, err = log.LastIndex()
	return first, last, err
}

// readLog opens the log in either store, for reading only.
func readLog(dir string, bolt *boltStore, store LogStore) (storedLog, error) {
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
