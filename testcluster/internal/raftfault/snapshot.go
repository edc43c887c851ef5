package raftfault

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/testkit/gate"
)

// SnapshotPause makes a leader send the first half of a snapshot to each follower, and then pauses the
// leader's process. The second half is never sent, so the content is irrelevant.
type SnapshotPause struct {
	faults *Injector
	gate   *gate.Gate
	wanted int           // the number of halves to send before the leader is paused
	undone chan struct{} // closed when the leader is resumed

	mu    sync.Mutex
	begun map[raft.ServerID]bool
	half  int
	ended bool
}

// PauseDuringSnapshots starts a transfer to each follower that the machine next sends entries to, and
// shuts process once the given number of transfers is half done.
func (h *Injector) PauseDuringSnapshots(process *gate.Gate, followers int) *SnapshotPause {
	p := &SnapshotPause{faults: h, gate: process, wanted: followers, begun: map[raft.ServerID]bool{}, undone: make(chan struct{})}
	h.snapshots.Store(p)
	return p
}

// halfSize is the size of half a snapshot. It exceeds the sender's buffer, so that some data reaches
// the follower.
const halfSize = 512 << 10

// send starts the transfer to a member, unless it has already started. args is the request that the
// leader is about to send to that member.
func (h *SnapshotPause) send(w faultyTransport, id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ended || h.begun[id] {
		return
	}
	h.begun[id] = true
	req := &raft.InstallSnapshotRequest{
		RPCHeader: args.RPCHeader, SnapshotVersion: raft.SnapshotVersionMax, Term: args.Term, LastLogIndex: 1 << 40, LastLogTerm: args.Term,
		Configuration: raft.EncodeConfiguration(raft.Configuration{}), Size: 2 * halfSize,
	}
	w.faults.wg.Go(func() {
		_ = w.raftTransport.InstallSnapshot(id, target, req, new(raft.InstallSnapshotResponse), &halfReader{h: h, ctx: w.faults.ctx.Done()})
	})
}

// halfReader returns the first half of a snapshot, blocks until the fault is undone, and then fails.
type halfReader struct {
	h    *SnapshotPause
	ctx  <-chan struct{}
	read int
}

func (r *halfReader) Read(p []byte) (int, error) {
	if r.read < halfSize {
		n := min(len(p), halfSize-r.read)
		clear(p[:n])
		r.read += n
		return n, nil
	}
	r.h.halfway()
	select {
	case <-r.h.undone:
	case <-r.ctx:
	}
	return 0, errors.Join(errors.New("snapshot transfer interrupted"), io.ErrUnexpectedEOF)
}

func (h *SnapshotPause) halfway() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.half++; h.half == h.wanted && !h.ended {
		h.gate.Shut()
	}
}

// End resumes the leader, and fails the transfers.
func (h *SnapshotPause) End() {
	h.faults.snapshots.Store(nil)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ended = true
	h.gate.Open()
	close(h.undone)
}

// Proof describes the effect, or returns "" if the leader was not paused.
func (h *SnapshotPause) Proof() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.half < h.wanted {
		return ""
	}
	return fmt.Sprintf("paused with %d snapshots partly sent", h.half)
}
