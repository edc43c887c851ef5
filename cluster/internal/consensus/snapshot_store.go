package consensus

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// snapshotStore takes in a leader's snapshot before raft gets it. Raft by itself reads a snapshot in its main loop.
// The node could not vote until the last byte has come. If the leader were stopped halfway, and the others needed
// this node's vote, nobody could be elected.
//
// So a snapshot is written to where raft would write it, but outside the main loop. When it is complete, raft gets
// the request, and wants to create a snapshot. Then it is given the one that is there, and has nothing left to read.
type snapshotStore struct {
	raft.SnapshotStore
	trans raft.Transport

	begun atomic.Uint64                    // how many snapshots have begun to arrive; tells whether there is a newer one
	ready atomic.Pointer[incomingSnapshot] // the snapshot for raft's next call of Create
}

// incomingSnapshot is a snapshot that a leader has sent.
type incomingSnapshot struct {
	raft.SnapshotSink
	req *raft.InstallSnapshotRequest
}

func newSnapshotStore(inner raft.SnapshotStore, trans raft.Transport) *snapshotStore {
	return &snapshotStore{SnapshotStore: inner, trans: trans}
}

// maxReceiving is how many snapshots a node takes in at a time: the newest, and earlier ones that were given up but
// still wait for the disk.
const maxReceiving = 3

var (
	errDiskBusy   = errors.New("the disk is still busy with earlier snapshots")
	errIncomplete = errors.New("incomplete snapshot")
	errNewerComes = errors.New("superseded by a newer incoming snapshot")
)

// receive reads a snapshot and writes it to the disk. It gives up when a newer one begins to arrive, because the node
// then follows the sender of that.
func (s *snapshotStore) receive(req *raft.InstallSnapshotRequest, from io.Reader) (*incomingSnapshot, error) {
	if req.SnapshotVersion != raft.SnapshotVersionMax {
		return nil, fmt.Errorf("unsupported snapshot version %d", req.SnapshotVersion)
	}
	number := s.begun.Add(1)
	sink, err := s.SnapshotStore.Create(req.SnapshotVersion, req.LastLogIndex, req.LastLogTerm, raft.DecodeConfiguration(req.Configuration), req.ConfigurationIndex, s.trans)
	if err != nil {
		return nil, err
	}
	n, err := io.Copy(sink, readerFunc(func(p []byte) (int, error) {
		if s.begun.Load() != number {
			return 0, errNewerComes
		}
		return from.Read(p)
	}))
	if err == nil && n != req.Size {
		err = errIncomplete
	}
	if err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	return &incomingSnapshot{sink, req}, nil
}

type readerFunc func(p []byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// Create implements [raft.SnapshotStore].
func (s *snapshotStore) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	if in := s.ready.Load(); in != nil && in.req.LastLogIndex == index && in.req.LastLogTerm == term && s.ready.CompareAndSwap(in, nil) {
		return in, nil
	}
	return s.SnapshotStore.Create(version, index, term, members, membersIndex, trans)
}

// ReadFrom implements [io.ReaderFrom], which raft uses to copy a snapshot. There is nothing to do, because everything
// is written already.
func (s *incomingSnapshot) ReadFrom(io.Reader) (int64, error) { return s.req.Size, nil }
