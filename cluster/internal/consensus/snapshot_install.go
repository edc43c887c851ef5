package consensus

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/hashicorp/raft"
)

// A snapshot replaces the state and the whole log, and raft installs every snapshot that it receives.
// That is wrong for a late snapshot, which the leader has timed out on and sent again. Installing it
// would discard entries that the node has acknowledged since, and the node would vote as if it had
// never had them. Raft also keeps assuming that it has the entries after the snapshot. It panics when
// it tries to apply them, or rejects all later entries forever (hashicorp/raft issue 697).
//
// A snapshot is therefore skipped if the node already has all its entries, as in Figure 13 of the Raft
// paper ("retain log entries following it"). If the snapshot replaces conflicting entries, resetLogEnd
// corrects raft's cached last index.

// receivedSnapshot is a complete snapshot that waits to be installed.
type receivedSnapshot struct {
	*incomingSnapshot
	response chan raft.RPCResponse
}

// receiveSnapshot receives a snapshot concurrently with other requests, and then has it installed.
func (f *rpcFilter) receiveSnapshot(rpc raft.RPC, req *raft.InstallSnapshotRequest) {
	response := f.acceptSnapshot(req, rpc.Reader)
	_, _ = io.Copy(io.Discard, rpc.Reader) // drain a rejected snapshot, because the next request follows it on the same connection
	rpc.Respond(response.Response, response.Error)
}

func (f *rpcFilter) acceptSnapshot(req *raft.InstallSnapshotRequest, from io.Reader) raft.RPCResponse {
	defer f.receiving.Add(-1)
	if f.receiving.Add(1) > maxReceiving {
		return raft.RPCResponse{Error: errDiskBusy}
	}
	if response, skip := f.canSkipSnapshot(req); skip {
		return response
	}
	in, err := f.node.Load().snapshots.receive(req, from)
	if err != nil {
		return raft.RPCResponse{Response: &raft.InstallSnapshotResponse{Term: req.Term}, Error: err}
	}
	f.ownSnapshots.cancel(f.ctx.Done()) // outside raft's main loop, so that votes do not wait for it
	todo := receivedSnapshot{in, make(chan raft.RPCResponse, 1)}
	select {
	case f.received <- todo:
		return <-todo.response
	case <-f.ctx.Done():
		return raft.RPCResponse{Error: errors.Join(errShuttingDown, in.Cancel())}
	}
}

// canSkipSnapshot reports whether a snapshot need not be installed, and if so returns the response for
// its sender.
func (f *rpcFilter) canSkipSnapshot(req *raft.InstallSnapshotRequest) (response raft.RPCResponse, skip bool) {
	node := f.node.Load()
	if node == nil {
		return raft.RPCResponse{Error: errStarting}, true
	}
	// Send raft a heartbeat on behalf of the snapshot's sender. When it returns, all earlier requests
	// have been handled, and either the node follows the sender or the sender has been deposed.
	heartbeat := f.roundTrip(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: req.RPCHeader, Term: req.Term}})
	followed, _ := heartbeat.Response.(*raft.AppendEntriesResponse)
	switch {
	case followed == nil:
		return raft.RPCResponse{Error: heartbeat.Error}, true
	case !followed.Success:
		return raft.RPCResponse{Response: &raft.InstallSnapshotResponse{Term: followed.Term}}, true
	case node.containsSnapshot(req):
		return raft.RPCResponse{Response: &raft.InstallSnapshotResponse{Term: req.Term, Success: true}}, true
	}
	return response, false
}

// containsSnapshot reports whether the node has all entries of a snapshot. It does if the snapshot's
// last entry is known to be committed, or if the log has an entry with the same index and term, which
// implies that all earlier entries match.
func (n *runningRaft) containsSnapshot(req *raft.InstallSnapshotRequest) bool {
	if max(n.CommitIndex(), n.AppliedIndex()) >= req.LastLogIndex {
		return true
	}
	var e raft.Log
	return n.log.GetLog(req.LastLogIndex, &e) == nil && e.Term == req.LastLogTerm
}

// install has raft install a complete snapshot, unless it has become unnecessary. It runs on the
// goroutine that dispatches requests to raft, so none of them can interleave.
func (f *rpcFilter) install(in *incomingSnapshot) raft.RPCResponse {
	if response, skip := f.canSkipSnapshot(in.req); skip {
		return raft.RPCResponse{Response: response.Response, Error: errors.Join(response.Error, in.Cancel())}
	}
	defer f.ownSnapshots.suspend(f.ctx.Done())()
	node := f.node.Load()
	conflicts := node.LastIndex() > in.req.LastLogIndex
	node.snapshots.ready.Store(in)
	response := f.roundTrip(raft.RPC{Command: in.req, Reader: strings.NewReader("")})
	if node.snapshots.ready.CompareAndSwap(in, nil) { // raft rejected it because a newer term has begun
		response.Error = errors.Join(response.Error, in.Cancel())
	}
	if installed, _ := response.Response.(*raft.InstallSnapshotResponse); conflicts && installed != nil && installed.Success {
		f.resetLogEnd(node, in.req)
	}
	return response
}

// resetLogEnd sets raft's cached last index to the end of the snapshot that was just installed. Raft
// updates that index only when it appends, so it would still count the conflicting entries that were
// removed. resetLogEnd sends it the snapshot's last entry, which the log accepts without writing it.
func (f *rpcFilter) resetLogEnd(node *runningRaft, req *raft.InstallSnapshotRequest) {
	sentInTerm := uint64(0) // raft rejects the entry if a newer term has begun, so it is sent once per term
	for last := node.LastIndex(); last != req.LastLogIndex; last = node.LastIndex() {
		term := node.CurrentTerm()
		if term == sentInTerm {
			f.cfg.fail(fmt.Errorf("a snapshot up to entry %d replaced the log, "+
				"but raft still reports entry %d as the last: restart the node", req.LastLogIndex, last))
			return
		}
		sentInTerm = term
		var response raft.RPCResponse
		node.log.withSnapshotTail(req.LastLogIndex, func() {
			last := &raft.Log{Index: req.LastLogIndex, Term: req.LastLogTerm, Type: raft.LogNoop}
			response = f.roundTrip(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: req.RPCHeader,
				Term: term, Entries: []*raft.Log{last}}})
		})
		if errors.Is(response.Error, errShuttingDown) {
			return
		}
	}
}
