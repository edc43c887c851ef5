package memdisk

import (
	"cmp"
	"io"
	"io/fs"
	"slices"

	"github.com/hashicorp/raft"
)

// retainedSnapshots is how many snapshots a disk keeps.
const retainedSnapshots = 2

// snapshot is immutable once it is in the list of a memory.
type snapshot struct {
	meta   raft.SnapshotMeta
	number int // in the order of Create
	data   []byte
}

func (s *snapshot) copyMeta() *raft.SnapshotMeta {
	meta := s.meta
	meta.Configuration = meta.Configuration.Clone()
	return &meta
}

// compareNewestFirst orders snapshots as raft's file store does.
func compareNewestFirst(a, b *snapshot) int {
	return cmp.Or(
		cmp.Compare(b.meta.Term, a.meta.Term),
		cmp.Compare(b.meta.Index, a.meta.Index),
		cmp.Compare(b.number, a.number))
}

// memorySink collects a snapshot that is not on the disk yet.
type memorySink struct {
	memory   *memory
	snapshot *snapshot
}

func (s *memorySink) ID() string { return s.snapshot.meta.ID }

func (s *memorySink) Write(p []byte) (int, error) {
	s.snapshot.data = append(s.snapshot.data, p...)
	return len(p), nil
}

// Close adds the snapshot to the disk, and removes the oldest if there are too many.
func (s *memorySink) Close() error {
	s.snapshot.meta.Size = int64(len(s.snapshot.data))
	m := s.memory
	before := m.snapshots
	after := append(slices.Clone(before), s.snapshot)
	slices.SortFunc(after, compareNewestFirst)
	m.snapshots = after[:min(len(after), retainedSnapshots)]
	m.addUnsynced(change{undo: func() { m.snapshots = before }})
	return nil
}

func (s *memorySink) Cancel() error { return nil }

// Create implements [raft.SnapshotStore]. In memory, the deprecated field Peers of the metadata
// stays nil: the transport would be needed to encode it.
func (h *handle) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration,
	membersIndex uint64, transport raft.Transport) (raft.SnapshotSink, error) {
	s := &sink{handle: h, index: index}
	err := h.writeVolatile(func() (err error) {
		s.inner, err = h.backend.Create(version, index, term, members, membersIndex, transport)
		return err
	})
	if err != nil {
		return nil, err
	}
	return s, nil
}

func (h *handle) List() ([]*raft.SnapshotMeta, error) { return query(h, h.backend.List) }

// Open implements [raft.SnapshotStore]. The reader remains valid after newer snapshots replace this
// one, but not after the handle ends.
func (h *handle) Open(id string) (meta *raft.SnapshotMeta, _ io.ReadCloser, err error) {
	var inner io.ReadCloser
	err = h.read(func() error {
		meta, inner, err = h.backend.Open(id)
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	h.disk.mu.Lock()
	defer h.disk.mu.Unlock()
	if h.disk.onOpenSnapshot != nil {
		h.disk.onOpenSnapshot(meta.Index)
	}
	return meta, &reader{h, inner}, nil
}

// sink is a snapshot that is being written through a handle.
type sink struct {
	handle *handle
	inner  raft.SnapshotSink
	index  uint64
	closed bool
	err    error // of Close
}

func (s *sink) ID() string { return s.inner.ID() }

func (s *sink) Write(p []byte) (n int, err error) {
	err = s.handle.writeVolatile(func() error {
		if s.closed {
			return fs.ErrClosed
		}
		n, err = s.inner.Write(p)
		return err
	})
	return n, err
}

// Close makes the snapshot appear in List. If it fails, the snapshot is discarded. Further calls,
// and calls after Cancel, return the same result again.
func (s *sink) Close() error {
	if s.closed {
		return s.err
	}
	s.closed = true
	tried := false
	s.err = s.handle.write(nil, func() error {
		tried = true
		return s.inner.Close()
	})
	if s.err == nil {
		d := s.handle.disk
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.onStoreSnapshot != nil {
			d.onStoreSnapshot(s.index)
		}
	} else if !tried {
		_ = s.handle.read(s.inner.Cancel) // does nothing if the handle has ended, because a killed process cannot clean up
	}
	return s.err
}

func (s *sink) Cancel() error {
	if s.closed {
		return nil
	}
	s.closed = true
	return s.handle.read(s.inner.Cancel)
}

// reader is a snapshot that is being read through a handle.
type reader struct {
	handle *handle
	inner  io.ReadCloser
}

func (r *reader) Read(p []byte) (int, error) {
	return query(r.handle, func() (int, error) { return r.inner.Read(p) })
}

// Close implements [io.Closer]. Neither gate nor stall blocks it.
func (r *reader) Close() error {
	err := r.inner.Close()
	d := r.handle.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	return cmp.Or(r.handle.ended, err)
}
