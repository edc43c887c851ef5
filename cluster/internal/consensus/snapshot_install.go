package consensus

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/hashicorp/raft"
)

// A snapshot replaces the state and the whole log, and raft installs every snapshot that comes. That is wrong if one
// comes late, because the leader has given up waiting and sent another. It would take back entries that the node has
// acknowledged since, and the node would vote as if it had never had them. Also, raft goes on believing that it has
// the entries that were after the snapshot. It panics when it wants to apply them, or refuses everything that follows
// for ever (hashicorp/raft issue 697).
//
// So a snapshot is not installed if the node has all of it already, as Figure 13 of the Raft paper says ("retain log
// entries following it"). And if entries of the log conflicted with the snapshot, raft is told that they are gone,
// see endLogWith.

// receivedSnapshot is a complete snapshot that waits to be installed.
type receivedSnapshot struct {
	*incomingSnapshot
	answer chan raft.RPCResponse
}

// receiveSnapshot takes in a snapshot while other requests go on, and then has it installed.
func (f *rpcFilter) receiveSnapshot(rpc raft.RPC, req *raft.InstallSnapshotRequest) {
	answer := f.takeSnapshot(req, rpc.Reader)
	_, _ = io.Copy(io.Discard, rpc.Reader) // reads the rest if the snapshot was refused: the sender sends all of it, and its next request follows on the same connection
	rpc.Respond(answer.Response, answer.Error)
}

func (f *rpcFilter) takeSnapshot(req *raft.InstallSnapshotRequest, from io.Reader) raft.RPCResponse {
	defer f.receiving.Add(-1)
	if f.receiving.Add(1) > maxReceiving {
		return raft.RPCResponse{Error: errDiskBusy}
	}
	if answer, needless := f.isNeedless(req); needless {
		return answer
	}
	in, err := f.node.Load().snapshots.receive(req, from)
	if err != nil {
		return raft.RPCResponse{Response: &raft.InstallSnapshotResponse{Term: req.Term}, Error: err}
	}
	f.ownSnapshots.cancel(f.ctx.Done()) // done here, outside raft's main loop, so that no vote has to wait for it
	todo := receivedSnapshot{in, make(chan raft.RPCResponse, 1)}
	select {
	case f.received <- todo:
		return <-todo.answer
	case <-f.ctx.Done():
		return raft.RPCResponse{Error: errors.Join(errEnding, in.Cancel())}
	}
}

// isNeedless reports whether a snapshot need not be installed, and if so, the answer for its sender.
func (f *rpcFilter) isNeedless(req *raft.InstallSnapshotRequest) (answer raft.RPCResponse, needless bool) {
	node := f.node.Load()
	if node == nil {
		return raft.RPCResponse{Error: errStarting}, true
	}
	// Raft is sent a heartbeat in the name of the snapshot's sender. Once that is answered, so is everything that
	// came before. And either the node follows the sender, or the sender was deposed.
	heartbeat := f.ask(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: req.RPCHeader, Term: req.Term}})
	followed, _ := heartbeat.Response.(*raft.AppendEntriesResponse)
	switch {
	case followed == nil:
		return raft.RPCResponse{Error: heartbeat.Error}, true
	case !followed.Success:
		return raft.RPCResponse{Response: &raft.InstallSnapshotResponse{Term: followed.Term}}, true
	case node.hasAllOf(req):
		return raft.RPCResponse{Response: &raft.InstallSnapshotResponse{Term: req.Term, Success: true}}, true
	}
	return answer, false
}

// hasAllOf reports whether a node has everything that is in a snapshot. That is so if it knows the snapshot's last
// entry to be committed, or has an entry of the same index and term: then all entries before are the same, too.
func (n *runningRaft) hasAllOf(req *raft.InstallSnapshotRequest) bool {
	if max(n.CommitIndex(), n.AppliedIndex()) >= req.LastLogIndex {
		return true
	}
	var e raft.Log
	return n.log.GetLog(req.LastLogIndex, &e) == nil && e.Term == req.LastLogTerm
}

// install has raft install a complete snapshot, if the node still lacks something of it. It runs in the goroutine
// that hands requests to raft, so no other request comes in between.
func (f *rpcFilter) install(in *incomingSnapshot) raft.RPCResponse {
	if answer, needless := f.isNeedless(in.req); needless {
		return raft.RPCResponse{Response: answer.Response, Error: errors.Join(answer.Error, in.Cancel())}
	}
	defer f.ownSnapshots.suspend(f.ctx.Done())()
	node := f.node.Load()
	conflicts := node.LastIndex() > in.req.LastLogIndex
	node.snapshots.ready.Store(in)
	answer := f.ask(raft.RPC{Command: in.req, Reader: strings.NewReader("")})
	if node.snapshots.ready.CompareAndSwap(in, nil) { // raft has refused it, because a newer term has begun
		answer.Error = errors.Join(answer.Error, in.Cancel())
	}
	if installed, _ := answer.Response.(*raft.InstallSnapshotResponse); conflicts && installed != nil && installed.Success {
		f.endLogWith(node, in.req)
	}
	return answer
}

// endLogWith makes raft understand that its log ends with the snapshot that was just installed. Raft only updates its
// idea of the log's end when it writes entries, and would still believe in those that conflicted with the snapshot
// and were removed. So it is sent the snapshot's last entry, which the log takes without writing it.
func (f *rpcFilter) endLogWith(node *runningRaft, req *raft.InstallSnapshotRequest) {
	sentInTerm := uint64(0) // if a newer term has begun, raft has refused the entry, and it is sent again
	for last := node.LastIndex(); last != req.LastLogIndex; last = node.LastIndex() {
		term := node.CurrentTerm()
		if term == sentInTerm {
			f.cfg.fail(fmt.Errorf("a snapshot up to entry %d replaced the log, but raft still reports entry %d as the last: restart the node", req.LastLogIndex, last))
			return
		}
		sentInTerm = term
		var answer raft.RPCResponse
		node.log.withSnapshotTail(req.LastLogIndex, func() {
			last := &raft.Log{Index: req.LastLogIndex, Term: req.LastLogTerm, Type: raft.LogNoop}
			answer = f.ask(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: req.RPCHeader, Term: term, Entries: []*raft.Log{last}}})
		})
		if errors.Is(answer.Error, errEnding) {
			return
		}
	}
}
