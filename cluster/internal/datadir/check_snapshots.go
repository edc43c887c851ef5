package datadir

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/fsm"
)

// checkSnapshots checks the newest snapshot and returns its index, or 0 if there is none.
func checkSnapshots(snapshots *SnapshotStore, level int, maxState uint64) (uint64, error) {
	metas, err := checkAllMetadata(snapshots.dir)
	if err != nil || len(metas) == 0 {
		return 0, err
	}
	newest := metas[0]
	_, content, err := snapshots.Open(newest.ID)
	if err == nil {
		err = errors.Join(fsm.CheckSnapshotWithin(content, level, maxState), content.Close())
	}
	if err != nil {
		return 0, unusableError("snapshot "+filepath.Join(snapshots.dir, newest.ID), err)
	}
	return newest.Index, nil
}

// checkAllMetadata returns the metadata of the snapshots in dir, the newest first. Unlike [SnapshotStore.List], it
// does not skip a snapshot whose metadata is unusable.
func checkAllMetadata(dir string) ([]*raft.SnapshotMeta, error) {
	names, _, err := snapshotNames(dir)
	if err != nil {
		return nil, err
	}
	var metas []*raft.SnapshotMeta
	for _, name := range names {
		meta, err := readMetadata(dir, name)
		if errors.Is(err, fs.ErrNotExist) && len(metas) >= retainedSnapshots {
			continue // the node was removing it when it stopped
		}
		if err != nil {
			return nil, unusableError("snapshot metadata "+filepath.Join(dir, name, snapshotMeta), err)
		}
		metas = append(metas, meta)
	}
	return metas, nil
}
