package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/semanode/sema/cluster/internal/boltfile"
	"github.com/semanode/sema/cluster/internal/consensus"
	"github.com/semanode/sema/cluster/internal/disklog"
	"github.com/semanode/sema/fsm"
)

// RecoveryAdvice says how to replace a node whose disk is damaged. It may not simply start again under the same id
// with an empty directory, because its votes are lost with the disk.
const RecoveryAdvice = joinAnew + ", or restore this directory exactly as it was when the node last ran (never an older copy); " + othersGoOn

const (
	joinAnew   = "remove this node (semanode remove) and start it with an empty directory and --join"
	othersGoOn = "the other nodes keep serving as long as they form a majority"
)

// errMixedHistory is about a log whose entries are undamaged, but cannot all come from the same history. A leader
// that was deposed may have sent some of them, in older versions, which do not check for a newer term. The node
// cannot tell by itself which entries to remove: earlier ones may be wrong as well, although their terms fit.
var errMixedHistory = errors.New("either a deposed leader running an older version sent the entry, or the files in the directory date from different times")

// unusableError returns the error for a part of the disk that cannot be used, with what to do about it. If a newer
// version has written the disk, or there is too little memory, the disk is undamaged, and the node need not be
// replaced.
func unusableError(what string, err error) error {
	if errors.Is(err, fsm.ErrTooNew) {
		return fmt.Errorf("%s: %w; the data on disk is intact: start this node with the semanode version that it last ran, or a newer one", what, err)
	}
	if errors.As(err, new(*fsm.MemoryLimitError)) {
		return fmt.Errorf("%s: %w", what, err)
	}
	if errors.Is(err, errMixedHistory) {
		return fmt.Errorf("%s is intact but mixes entries from two histories: %w; %s; %s", what, err, joinAnew, othersGoOn)
	}
	return fmt.Errorf("%s is damaged: %w; %s", what, err, RecoveryAdvice)
}

// check reads everything that raft is going to trust. Raft does not report a damaged snapshot, but falls back to an
// older one, and it panics when it comes to a damaged part of the log, which may be much later. check opens all files
// for reading only, and takes as long as it takes to read the newest snapshot and the log. level is the highest level
// of log entries that the node understands, and maxState how many bytes of memory its state may take (0: any).
func check(dir string, store LogStore, level int, maxState uint64) error {
	snapshots, err := snapshotStore(dir, nullLogger)
	if err != nil {
		return fmt.Errorf("snapshots in %s: %w", filepath.Join(dir, snapshotDir), err)
	}
	last, err := checkSnapshots(dir, snapshots, level, maxState)
	if err != nil {
		return err
	}
	path := filepath.Join(dir, boltFile)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("data directory %s has lost its log, including this node's votes; %s", dir, RecoveryAdvice)
	}
	bolt, err := openBolt(dir, true)
	if err != nil {
		return err
	}
	where := path
	if err = boltfile.Check(path); err == nil { // before bbolt reads anything, because it trusts every page
		if store == WAL {
			where = filepath.Join(dir, walDir)
		}
		err = boltfile.CatchFault(func() error { return checkLog(dir, bolt, store, last, level) })
	}
	if err = errors.Join(err, bolt.Close()); err != nil {
		return unusableError("the log "+where, err)
	}
	return nil
}

// checkLog reads the log from its store, and everything else that is in bolt, because bbolt reads all of that when it
// opens the file for writing.
func checkLog(dir string, bolt *raftboltdb.BoltStore, store LogStore, snapshot uint64, level int) error {
	var err error
	if store == BoltDB {
		err = checkNoOtherLog(dir, bolt)
	} else {
		err = readThrough(bolt)
	}
	if err != nil {
		return err
	}
	log, err := readLog(dir, bolt, store)
	if err != nil {
		return err
	}
	return checkEntries(log, bolt, snapshot, level)
}

// checkNoOtherLog refuses an empty log in BoltDB if there is a WAL with entries. Then the founding record, which
// says where the log is, is an old copy.
func checkNoOtherLog(dir string, bolt *raftboltdb.BoltStore) error {
	last, err := bolt.LastIndex()
	if err != nil || last > 0 {
		return err
	}
	other, err := disklog.Check(filepath.Join(dir, walDir), bolt)
	if errors.Is(err, disklog.ErrNoTable) {
		return nil
	}
	if err == nil {
		last, err = other.LastIndex()
	}
	if err != nil || last > 0 {
		return errors.Join(fmt.Errorf("it is empty, but %s contains a log: %s was replaced with another copy", walDir, FoundingFile), err)
	}
	return nil
}

// readThrough reads the entries that an interrupted conversion has left in bolt, to find damage.
func readThrough(bolt *raftboltdb.BoltStore) error {
	first, err := bolt.FirstIndex()
	if err != nil {
		return err
	}
	last, err := bolt.LastIndex()
	for i := max(first, 1); i <= last && err == nil; i++ {
		var entry raft.Log
		if err = bolt.GetLog(i, &entry); errors.Is(err, raft.ErrLogNotFound) {
			err = nil
		}
	}
	return err
}

// checkEntries reads every entry. After the end of the snapshot there must be no gaps, the terms must not fall, and
// none may be later than the node's own. Before that there may be gaps: raft leaves old entries there if the node
// ends while a snapshot from another node replaces them.
func checkEntries(log storedLog, votes raft.StableStore, snapshot uint64, level int) error {
	first, err := log.FirstIndex()
	if err != nil {
		return err
	}
	last, err := log.LastIndex()
	if err != nil {
		return err
	}
	if last < first {
		return fmt.Errorf("first entry %d is after last entry %d", first, last)
	}
	if first > snapshot+1 {
		return fmt.Errorf("the first entry is %d, but the newest snapshot ends at %d", first, snapshot)
	}
	current, err := votes.GetUint64([]byte(consensus.CurrentTermKey))
	if err != nil {
		return fmt.Errorf("current term: %w", err)
	}
	term := uint64(0)
	for i := max(first, 1); i <= last; i++ {
		var entry raft.Log
		err := log.GetLog(i, &entry)
		if errors.Is(err, raft.ErrLogNotFound) && i <= snapshot {
			term = 0 // another leader may have sent what comes after the gap
			continue
		}
		if err != nil {
			return fmt.Errorf("entry %d: %w", i, err)
		}
		if entry.Index != i {
			return fmt.Errorf("entry %d has the wrong index %d", i, entry.Index)
		}
		if entry.Term < term || entry.Term > current {
			return fmt.Errorf("entry %d has term %d, but the previous entry has term %d and the node is in term %d: %w", i, entry.Term, term, current, errMixedHistory)
		}
		term = entry.Term
		if err := checkEntry(&entry, level); err != nil {
			return fmt.Errorf("entry %d: %w", i, err)
		}
	}
	return nil
}

// checkEntry decodes an entry as raft and the state machine will, and refuses types that this version does not write.
func checkEntry(entry *raft.Log, level int) error {
	switch entry.Type {
	case raft.LogCommand:
		return fsm.CheckEntry(entry.Data, level)
	case raft.LogConfiguration:
		_, err := decodeMembership(entry)
		return err
	case raft.LogNoop, raft.LogBarrier:
		if len(entry.Data) != 0 {
			return fmt.Errorf("unexpected %d bytes of data in an entry of type %v", len(entry.Data), entry.Type)
		}
		return nil
	}
	return fmt.Errorf("unexpected entry type %v", entry.Type)
}

// decodeMembership decodes a membership. For a damaged one it returns an error, where raft's own function panics.
func decodeMembership(entry *raft.Log) (members raft.Configuration, err error) {
	err = boltfile.CatchFault(func() error {
		members = raft.DecodeConfiguration(entry.Data)
		return nil
	})
	return members, err
}
