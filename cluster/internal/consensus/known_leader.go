package consensus

import (
	"time"

	"github.com/hashicorp/raft"
)

// leaderOfTerm is a new leader that raft has not seen yet because its main loop is waiting for the
// disk. The node already forwards calls to it.
type leaderOfTerm struct {
	term   uint64
	leader raft.Server
}

// noteLeader records the sender of a heartbeat that is queued for raft's main loop, if it leads a newer
// term.
func (f *rpcFilter) noteLeader(rpc raft.RPC, decode func([]byte) raft.ServerAddress) {
	heartbeat, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if node := f.node.Load(); ok && node != nil && heartbeat.Term > node.CurrentTerm() {
		f.newLeader.Store(&leaderOfTerm{heartbeat.Term, raft.Server{ID: raft.ServerID(heartbeat.ID), Address: decode(heartbeat.Addr)}})
		f.cfg.onLeader()
	}
}

// KnownLeader returns the latest leader known to this node, which may be newer than the one that raft
// reports.
func (r *Raft) KnownLeader() (raft.ServerAddress, raft.ServerID) {
	if l := r.trans.filter.newLeader.Load(); l != nil && l.term > r.CurrentTerm() {
		return l.leader.Address, l.leader.ID // a newer term has begun, so the leader that raft knows has been deposed
	}
	if r.hasStaleLeader() {
		return "", ""
	}
	return r.LeaderWithID()
}

// hasStaleLeader reports whether raft still reports a leader that has failed.
//
// If two nodes campaign in the same term and one wins, the other remains a candidate for a while but
// records the winner as its leader. Only followers forget a silent leader. So if the winner dies soon
// afterwards, the candidate keeps reporting it until another node is elected, which may require the
// candidate's vote.
func (r *Raft) hasStaleLeader() bool {
	leader, _ := r.LeaderWithID()
	return leader != "" && r.State() == raft.Candidate && time.Since(r.lastHeard()) >= r.electionTimeout()
}
