package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/fsm"
)

// checkSnapshots checks the newest snapshot and returns its index, or 0 if there is none.
func checkSnapshots(dir string, snapshots raft.SnapshotStore, level int, maxState uint64) (uint64, error) {
	if err := checkAllMetadata(dir); err != nil {
		return 0, err
	}
	metas, err := snapshots.List()
	if err != nil {
		return 0, fmt.Errorf("%w; %s", err, RecoveryAdvice)
	}
	if len(metas) == 0 {
		return 0, nil
	}
	newest := metas[0]
	_, content, err := snapshots.Open(newest.ID)
	if err == nil {
		err = errors.Join(fsm.CheckSnapshotWithin(content, level, maxState), content.Close())
	}
	if err != nil {
		return 0, unusableError("snapshot "+filepath.Join(dir, snapshotDir, newest.ID), err)
	}
	return newest.Index, nil
}

// checkAllMetadata compares each snapshot's metadata, which has no checksum, with the name of its
// directory. Raft silently skips a snapshot whose metadata is unreadable, and otherwise trusts the
// metadata.
func checkAllMetadata(dir string) error {
	entries, err := os.ReadDir(filepath.Join(dir, snapshotDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	complete := 0
	slices.SortFunc(entries, func(a, b fs.DirEntry) int { // the newest first
		return slices.Compare(snapshotNumbers(b.Name()), snapshotNumbers(a.Name()))
	})
	for _, e := range entries {
		if !e.IsDir() || strings.HasSuffix(e.Name(), unfinishedSuffix) {
			continue
		}
		path := filepath.Join(dir, snapshotDir, e.Name(), snapshotMeta)
		err := checkMetadata(path, e.Name())
		if errors.Is(err, fs.ErrNotExist) && complete >= retainedSnapshots {
			continue // raft was removing it when the node stopped
		}
		if err != nil {
			return unusableError("snapshot metadata "+path, err)
		}
		complete++
	}
	return nil
}

// snapshotNumbers returns term, index and time from the name of a snapshot's directory.
func snapshotNumbers(name string) []uint64 {
	numbers := make([]uint64, 3)
	_, _ = fmt.Sscanf(name, "%d-%d-%d", &numbers[0], &numbers[1], &numbers[2]) // checkMetadata reports malformed names
	return numbers
}

func checkMetadata(path, name string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var meta raft.SnapshotMeta
	if err := json.Unmarshal(data, &meta); err != nil {
		return err
	}
	if meta.Version != raft.SnapshotVersionMax || meta.ID != name ||
		!strings.HasPrefix(name, fmt.Sprintf("%d-%d-", meta.Term, meta.Index)) {
		return fmt.Errorf("unexpected version %d, term %d, index %d or id %q", meta.Version, meta.Term, meta.Index, meta.ID)
	}
	return nil
}
