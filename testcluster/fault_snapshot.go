package testcluster

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/host/gate"
)

// snapshotFaults returns the faults that interrupt snapshot transfers.
func snapshotFaults() []Fault {
	return []Fault{{
		Name: "snapshot-paused", About: "the leader's process is paused while it sends snapshots to other nodes",
		MinFor: 5 * time.Second, MaxFor: 60 * time.Second,
		Applies: func(c *Cluster, on string) bool {
			n := c.machine(on).running()
			return n != nil && n.IsLeader() && leavesMajority(c, on)
		},
		Inject: func(c *Cluster, on string, _ *rand.Rand) Injury {
			m := c.machine(on)
			h := &halfSnapshots{gate: &m.gate, begun: map[raft.ServerID]bool{}, undone: make(chan struct{})}
			for _, id := range c.others(on) {
				if c.machine(id).isVoter() {
					h.wanted++
				}
			}
			m.raftFaults.snapshots.Store(h)
			return Injury{
				Undo: func() error {
					m.raftFaults.snapshots.Store(nil)
					h.end()
					return nil
				},
				Proof: h.proof,
			}
		},
	}}
}

// halfSnapshots makes a leader send the first half of a snapshot to each follower, and then pauses the
// leader's process. The second half is never sent, so the content is irrelevant.
type halfSnapshots struct {
	gate   *gate.Gate
	wanted int           // the number of halves to send before the leader is paused
	undone chan struct{} // closed when the leader is resumed

	mu    sync.Mutex
	begun map[raft.ServerID]bool
	half  int
	ended bool
}

// halfSize is the size of half a snapshot. It exceeds the sender's buffer, so that some data reaches
// the follower.
const halfSize = 512 << 10

// send starts the transfer to a member, unless it has already started. args is the request that the
// leader is about to send to that member.
func (h *halfSnapshots) send(w faultyTransport, id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest) {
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
	h    *halfSnapshots
	ctx  <-chan struct{}
	read int
}

// Read implements [io.Reader].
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

func (h *halfSnapshots) halfway() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.half++; h.half == h.wanted && !h.ended {
		h.gate.Shut()
	}
}

func (h *halfSnapshots) end() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ended = true
	h.gate.Open()
	close(h.undone)
}

func (h *halfSnapshots) proof() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.half < h.wanted {
		return ""
	}
	return fmt.Sprintf("paused with %d snapshots partly sent", h.half)
}
