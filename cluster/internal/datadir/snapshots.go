package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/lib/system/osfile"
)

// Where raft keeps snapshots, each in a directory of its own.
const (
	snapshotDir      = "snapshots"
	snapshotMeta     = "meta.json" // metadata of a snapshot
	unfinishedSuffix = ".tmp"      // suffix of the directory while the snapshot is being written

	retainedSnapshots = 2
)

// openSnapshots opens the snapshot store and returns the last index that the newest snapshot covers. It
// first removes unfinished snapshots and, if disk space is short, all but the newest.
func openSnapshots(o Options) (snapshots *SnapshotStore, covered uint64, err error) {
	snapshots, err = snapshotStore(o.Dir, o.Logger.Named("raft"))
	if err == nil {
		err = errors.Join(restrictPermissions(o.Dir), snapshots.removeUnfinished())
	}
	if err != nil {
		return nil, 0, err
	}
	metas, err := snapshots.List()
	if err != nil || len(metas) == 0 {
		return snapshots, 0, err
	}
	if o.Short != nil && o.Short() {
		err = KeepNewestSnapshot(o.Dir, snapshots)
	}
	return snapshots, metas[0].Index, err
}

// KeepNewestSnapshot removes all snapshots but the newest. That must be undamaged, because the others are only kept
// in case it is not. Each is renamed first, so that it does not look damaged if its removal is interrupted.
func KeepNewestSnapshot(dir string, snapshots raft.SnapshotStore) error {
	metas, err := snapshots.List()
	if err != nil || len(metas) < 2 {
		return err
	}
	var errs []error
	for _, old := range metas[1:] {
		path := filepath.Join(dir, snapshotDir, old.ID)
		err := os.Rename(path, path+unfinishedSuffix)
		if err == nil {
			err = osfile.RemoveAll(path + unfinishedSuffix)
		}
		if !errors.Is(err, fs.ErrNotExist) { // raft may have removed it first
			errs = append(errs, err)
		}
	}
	return errors.Join(errors.Join(errs...), osfile.SyncDir(filepath.Join(dir, snapshotDir)))
}

// restrictPermissions makes the data directory and its snapshots accessible only to their owner,
// because raft creates world-readable snapshots. A directory that belongs to another user is left
// unchanged.
func restrictPermissions(dir string) error {
	for _, path := range []string{filepath.Join(dir, snapshotDir), dir} {
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		if mode := info.Mode().Perm(); mode&0o077 != 0 {
			if err := os.Chmod(path, mode&^0o077); err != nil && !errors.Is(err, fs.ErrPermission) {
				return err
			}
		}
	}
	return nil
}

// removeUnfinished removes snapshots that were partly written or partly removed, which raft would
// ignore and keep forever. It also syncs the directory, so that a power failure cannot bring back
// snapshots that raft removed.
func (s *SnapshotStore) removeUnfinished() error {
	finished, unfinished, err := snapshotNames(s.dir)
	for _, name := range finished {
		if _, err := os.Stat(filepath.Join(s.dir, name, snapshotMeta)); errors.Is(err, fs.ErrNotExist) {
			unfinished = append(unfinished, name)
		}
	}
	for _, name := range unfinished {
		err = errors.Join(err, osfile.RemoveAll(filepath.Join(s.dir, name)))
	}
	return errors.Join(err, s.ReapSnapshots(), osfile.SyncDir(s.dir))
}
