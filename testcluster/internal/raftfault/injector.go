// Package raftfault injects faults into the replication of one machine: it duplicates and reorders
// Raft messages, interrupts snapshot transfers, pauses the goroutines that send the log, and starts elections.
package raftfault

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// faultyTransport is a Raft transport that duplicates some messages. A copy is sent either immediately
// or so late that newer messages overtake it.
type faultyTransport struct {
	raftTransport
	faults *Injector
}

// raftTransport is the method set of a node's Raft transport.
type raftTransport interface {
	raft.Transport
	raft.WithPreVote
}

// Injector injects faults into the Raft messages that one machine sends.
type Injector struct {
	maxDelay  atomic.Int64 // of copies, in nanoseconds, or -1 to send none
	copies    atomic.Int64
	snapshots atomic.Pointer[SnapshotPause] // nil unless snapshots are being interrupted
	ctx       context.Context               // canceled by Close to stop delayed copies
	cancel    context.CancelFunc
	wg        sync.WaitGroup

	mu        sync.Mutex
	chance    *rand.Rand
	transport raft.Transport // of the machine's latest node
}

// New returns an injector without active faults.
func New(seed uint64) *Injector {
	h := &Injector{chance: rand.New(rand.NewPCG(seed, 8))}
	h.maxDelay.Store(-1)
	h.ctx, h.cancel = context.WithCancel(context.Background())
	return h
}

// Close cancels delayed copies and waits for their goroutines.
func (h *Injector) Close() {
	h.cancel()
	h.wg.Wait()
}

// StartDuplicating sends a copy of some messages, after a random delay of at most maxDelay.
func (h *Injector) StartDuplicating(maxDelay time.Duration) { h.maxDelay.Store(int64(maxDelay)) }

// StopDuplicating undoes StartDuplicating. Copies that are already scheduled are still sent.
func (h *Injector) StopDuplicating() { h.maxDelay.Store(-1) }

// Copies returns the number of messages that were duplicated.
func (h *Injector) Copies() int64 { return h.copies.Load() }

// Wrap returns a transport that is subject to the injector's faults.
func (h *Injector) Wrap(trans raft.Transport) raft.Transport {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.transport = trans
	return faultyTransport{raftTransport: trans.(raftTransport), faults: h}
}

// StartElection makes the machine's node campaign at once, as a delayed leadership transfer of an earlier leader would.
// The current leader is not notified, and the other nodes vote although they still receive its heartbeats.
func (h *Injector) StartElection() error {
	h.mu.Lock()
	trans := h.transport
	h.mu.Unlock()
	if trans == nil {
		return errors.New("the node does not use the injector's transport")
	}
	req := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
	const anyMember = "" // the node's name in Raft changes if it replaces its disk
	return trans.TimeoutNow(anyMember, trans.LocalAddr(), req, new(raft.TimeoutNowResponse))
}

// copyChance is the fraction of messages that are duplicated.
const copyChance = 0.3

// maybeRepeat randomly decides whether to call send, and after which delay.
func (h *Injector) maybeRepeat(send func()) {
	maxDelay := h.maxDelay.Load()
	if maxDelay < 0 {
		return
	}
	h.mu.Lock()
	duplicate := h.chance.Float64() < copyChance
	delay := time.Duration(h.chance.Int64N(maxDelay + 1))
	h.mu.Unlock()
	if !duplicate {
		return
	}
	h.copies.Add(1)
	h.wg.Go(func() {
		select {
		case <-time.After(delay):
			send()
		case <-h.ctx.Done():
		}
	})
}

func (w faultyTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress,
	args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if h := w.faults.snapshots.Load(); h != nil {
		h.send(w, id, target, args)
	}
	copied := *args // raft reuses args for the next request
	w.faults.maybeRepeat(func() { _ = w.raftTransport.AppendEntries(id, target, &copied, new(raft.AppendEntriesResponse)) })
	return w.raftTransport.AppendEntries(id, target, args, resp)
}

func (w faultyTransport) RequestVote(id raft.ServerID, target raft.ServerAddress,
	args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	copied := *args // raft reuses args for the next request
	w.faults.maybeRepeat(func() { _ = w.raftTransport.RequestVote(id, target, &copied, new(raft.RequestVoteResponse)) })
	return w.raftTransport.RequestVote(id, target, args, resp)
}

func (w faultyTransport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	inner, err := w.raftTransport.AppendEntriesPipeline(id, target)
	if err != nil {
		return nil, err
	}
	return faultyPipeline{inner, w, id, target}, nil
}

// faultyPipeline duplicates some messages of a pipeline. The copies bypass the pipeline.
type faultyPipeline struct {
	raft.AppendPipeline
	transport faultyTransport
	id        raft.ServerID
	target    raft.ServerAddress
}

func (p faultyPipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	copied := *args // raft reuses args for the next request
	p.transport.faults.maybeRepeat(func() {
		_ = p.transport.raftTransport.AppendEntries(p.id, p.target, &copied, new(raft.AppendEntriesResponse))
	})
	return p.AppendPipeline.AppendEntries(args, resp)
}
