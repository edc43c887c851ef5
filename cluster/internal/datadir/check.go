package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/cluster/internal/boltfile"
	"github.com/semanode/sema/cluster/internal/consensus"
	"github.com/semanode/sema/cluster/internal/disklog"
	"github.com/semanode/sema/fsm"
)

// RecoveryAdvice explains how to replace a node whose disk is damaged. The node must not restart with
// the same ID and an empty directory, because its votes were lost with the disk.
const RecoveryAdvice = "restore this directory exactly as it was when the node last ran (never an older copy), or replace it: " +
	replacementAdvice

// replacementAdvice covers both sizes of cluster, because the current membership is part of the unusable data.
// node.json lists only the initial members.
const replacementAdvice = "if the cluster has other nodes, remove this node (semanode remove) and start it with an empty directory " +
	"and --join (Config.Join); the other nodes keep serving as long as they form a majority; " +
	"if this is the only node, restore a backup (semanode snapshot restore)"

// errMixedHistory reports a log whose entries are intact but cannot all belong to one history. A
// deposed leader running an older version, which does not check for a newer term, may have sent some of
// them. The node cannot determine which entries to remove, because earlier ones may be wrong even
// though their terms are consistent.
var errMixedHistory = errors.New("either a deposed leader running an older version sent the entry, " +
	"or the files in the directory date from different times")

// unusableError returns the error for an unusable part of the disk, including the fix. If a newer
// version wrote the data, or a permission or resource is missing, the node need not be replaced.
func unusableError(what string, err error) error {
	if isHostError(err) {
		return hostError(what, err)
	}
	if errors.Is(err, fsm.ErrTooNew) {
		return fmt.Errorf("%s: %w; the data on disk is intact: "+
			"start this node with the semanode version that it last ran, or a newer one", what, err)
	}
	if errors.As(err, new(*fsm.MemoryLimitError)) {
		return fmt.Errorf("%s: %w", what, err)
	}
	if errors.Is(err, errMixedHistory) {
		return fmt.Errorf("%s is intact but mixes entries from two histories: %w; %s", what, err, replacementAdvice)
	}
	return fmt.Errorf("%s is damaged: %w; %s", what, err, RecoveryAdvice)
}

// check verifies everything that raft will trust. Raft silently falls back to an older snapshot if the
// newest is damaged, and panics when it reaches a damaged log entry, possibly much later. check opens
// files read-only and reads the newest snapshot and the whole log. level is the highest feature level
// that the node supports, and maxState is the memory limit for its state in bytes, or 0 for none.
func check(dir string, store LogStore, level int, maxState uint64) error {
	snapshots, err := snapshotStore(dir, nullLogger)
	if err != nil {
		return fmt.Errorf("snapshots in %s: %w", filepath.Join(dir, snapshotDir), err)
	}
	last, err := checkSnapshots(snapshots, level, maxState)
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

// checkLog reads the log and everything else in bolt, because bbolt reads the whole file when it opens
// it for writing.
func checkLog(dir string, bolt *boltStore, store LogStore, snapshot uint64, level int) error {
	var err error
	if store == BoltDB {
		err = checkNoOtherLog(dir, bolt)
	} else {
		err = checkLeftoverEntries(bolt)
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

// checkNoOtherLog rejects an empty BoltDB log if a WAL with entries exists. In that case node.json,
// which names the log store, is an outdated copy.
func checkNoOtherLog(dir string, bolt *boltStore) error {
	last, err := bolt.LastIndex()
	if err != nil || last > 0 {
		return err
	}
	other, err := disklog.Check(filepath.Join(dir, walDir), bolt)
	if errors.Is(err, disklog.ErrNoTable) {
		return nil
	}
	if isHostError(err) {
		return err
	}
	if err == nil {
		last, err = other.LastIndex()
	}
	if err != nil || last > 0 {
		return errors.Join(fmt.Errorf("it is empty, but %s contains a log: %s was replaced with another copy", walDir, RecordFile), err)
	}
	return nil
}

// checkLeftoverEntries reads the entries that an interrupted conversion left in bolt, to detect damage.
func checkLeftoverEntries(bolt *boltStore) error {
	first, last, err := indexRange(bolt)
	for i := max(first, 1); i <= last && err == nil; i++ {
		var entry raft.Log
		if err = bolt.GetLog(i, &entry); errors.Is(err, raft.ErrLogNotFound) {
			err = nil
		}
	}
	return err
}

// checkEntries reads every entry. Terms must not decrease or exceed the node's current term, and there
// must be no gaps after the snapshot. Earlier gaps are allowed: raft leaves old entries behind if the
// node crashes while it installs a snapshot from the leader.
func checkEntries(log storedLog, votes raft.StableStore, snapshot uint64, level int) error {
	first, last, err := indexRange(log)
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
			return fmt.Errorf("entry %d has term %d, but the previous entry has term %d and the node is in term %d: %w",
				i, entry.Term, term, current, errMixedHistory)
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

// decodeMembership is like [raft.DecodeConfiguration], but returns an error instead of panicking.
func decodeMembership(entry *raft.Log) (members raft.Configuration, err error) {
	err = boltfile.CatchFault(func() error {
		members = raft.DecodeConfiguration(entry.Data)
		return nil
	})
	return members, err
}
