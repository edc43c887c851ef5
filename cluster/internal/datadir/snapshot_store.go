package datadir

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// SnapshotStore is raft's store of snapshot files, except that it lists and removes snapshots itself. Raft takes
// any directory with a meta.json for a snapshot, so an operator's copy of one could make it remove the original.
type SnapshotStore struct {
	*raft.FileSnapshotStore
	dir string // contains a directory for each snapshot
}

func snapshotStore(dir string, log hclog.Logger) (*SnapshotStore, error) {
	const retainAll = math.MaxInt
	path := filepath.Join(dir, snapshotDir)
	store, err := raft.NewFileSnapshotStoreWithLogger(dir, retainAll, log)
	if err != nil {
		return nil, cmp.Or(checkWritable(path), err) // raft does not wrap the cause, which explainPermission needs
	}
	return &SnapshotStore{FileSnapshotStore: store, dir: path}, nil
}

// checkWritable returns an error unless a file can be created in dir. It creates dir if necessary.
func checkWritable(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	file, err := os.CreateTemp(dir, "write-test")
	if err != nil {
		return err
	}
	return errors.Join(file.Close(), os.Remove(file.Name()))
}

// Create implements [raft.SnapshotStore].
func (s *SnapshotStore) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration,
	membersIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.FileSnapshotStore.Create(version, index, term, members, membersIndex, trans)
	if err != nil {
		return nil, err
	}
	return reapingSink{SnapshotSink: sink, store: s}, nil
}

// reapingSink makes its snapshot durable when it is closed, and then removes the old ones.
type reapingSink struct {
	raft.SnapshotSink
	store *SnapshotStore
}

func (s reapingSink) Close() error {
	if err := s.SnapshotSink.Close(); err != nil {
		return err
	}
	if err := syncNewSnapshot(s.store.dir); err != nil {
		return err
	}
	return s.store.ReapSnapshots()
}

// List implements [raft.SnapshotStore]. It returns the retained snapshots, the newest first.
func (s *SnapshotStore) List() ([]*raft.SnapshotMeta, error) {
	all, err := s.listAll()
	return all[:min(len(all), retainedSnapshots)], err
}

// ReapSnapshots removes the snapshots that are not retained. That includes one with unusable metadata once a newer
// snapshot has replaced it, because it would keep the node from starting.
func (s *SnapshotStore) ReapSnapshots() error {
	names, _, err := snapshotNames(s.dir)
	if err != nil {
		return err
	}
	var errs []error
	retained := 0
	for _, name := range names {
		_, err := readMetadata(s.dir, name)
		switch {
		case err == nil && retained < retainedSnapshots:
			retained++
		case retained > 0:
			errs = append(errs, removeSnapshot(filepath.Join(s.dir, name)))
		}
	}
	return errors.Join(errs...)
}

// listAll returns all finished snapshots, the newest first. Like raft, it skips those without usable metadata.
func (s *SnapshotStore) listAll() ([]*raft.SnapshotMeta, error) {
	names, _, err := snapshotNames(s.dir)
	if err != nil {
		return nil, err
	}
	var metas []*raft.SnapshotMeta
	for _, name := range names {
		if meta, err := readMetadata(s.dir, name); err == nil {
			metas = append(metas, meta)
		}
	}
	return metas, nil
}

// readMetadata reads the metadata of a snapshot in dir. That has no checksum, so it is compared with the name.
func readMetadata(dir, name string) (*raft.SnapshotMeta, error) {
	data, err := os.ReadFile(filepath.Join(dir, name, snapshotMeta))
	if err != nil {
		return nil, err
	}
	meta := new(raft.SnapshotMeta)
	if err := json.Unmarshal(data, meta); err != nil {
		return nil, err
	}
	matchesName := meta.ID == name && strings.HasPrefix(name, fmt.Sprintf("%d-%d-", meta.Term, meta.Index))
	if meta.Version != raft.SnapshotVersionMax || !matchesName {
		return nil, fmt.Errorf("unexpected version %d, term %d, index %d or id %q", meta.Version, meta.Term, meta.Index, meta.ID)
	}
	return meta, nil
}
