package consensus

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// snapshotStore receives a leader's snapshot before raft sees the request. Raft would read the snapshot
// in its main loop, and could not vote until the last byte arrived. If the leader hung halfway and the
// others needed this node's vote, no leader could be elected.
//
// The snapshot is therefore written to a sink outside the main loop. Raft gets the request once it is
// complete. When raft calls Create, it receives the finished sink and has nothing left to read.
type snapshotStore struct {
	raft.SnapshotStore
	trans raft.Transport

	begun atomic.Uint64                    // number of snapshots that have started to arrive, to detect a newer one
	ready atomic.Pointer[incomingSnapshot] // the snapshot for raft's next call of Create
}

// incomingSnapshot is a snapshot that a leader has sent.
type incomingSnapshot struct {
	raft.SnapshotSink
	req *raft.InstallSnapshotRequest
}

// maxReceiving limits the number of snapshots that a node receives at once: the newest one, and
// abandoned ones that are still blocked on the disk.
const maxReceiving = 3

var (
	errDiskBusy      = errors.New("the disk is still busy with earlier snapshots")
	errIncomplete    = errors.New("incomplete snapshot")
	errNewerSnapshot = errors.New("superseded by a newer incoming snapshot")
)

// receive writes an incoming snapshot to disk. It aborts when a newer one starts to arrive, because the
// node then follows that snapshot's sender.
func (s *snapshotStore) receive(req *raft.InstallSnapshotRequest, from io.Reader) (*incomingSnapshot, error) {
	if req.SnapshotVersion != raft.SnapshotVersionMax {
		return nil, fmt.Errorf("unsupported snapshot version %d", req.SnapshotVersion)
	}
	number := s.begun.Add(1)
	sink, err := s.SnapshotStore.Create(req.SnapshotVersion, req.LastLogIndex, req.LastLogTerm,
		raft.DecodeConfiguration(req.Configuration), req.ConfigurationIndex, s.trans)
	if err != nil {
		return nil, err
	}
	n, err := io.Copy(sink, readerFunc(func(p []byte) (int, error) {
		if s.begun.Load() != number {
			return 0, errNewerSnapshot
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

func (s *snapshotStore) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration,
	membersIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	if in := s.ready.Load(); in != nil && in.req.LastLogIndex == index && in.req.LastLogTerm == term && s.ready.CompareAndSwap(in, nil) {
		return in, nil
	}
	return s.SnapshotStore.Create(version, index, term, members, membersIndex, trans)
}

// ReadFrom implements [io.ReaderFrom], which raft uses to copy a snapshot. There is nothing to do, because everything
// is written already.
func (s *incomingSnapshot) ReadFrom(io.Reader) (int64, error) { return s.req.Size, nil }
