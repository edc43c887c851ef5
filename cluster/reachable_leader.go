package cluster

import (
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/rpcclient"
)

// maxLeaderSilence is how long a follower that has lost contact with the leader still reports it. Waiters must leave
// such a follower within 3 s, so it does not wait for a long election timeout.
const maxLeaderSilence = 2 * time.Second

// cannotForwardProblem describes a node for which [Node.cannotForward] is true.
const cannotForwardProblem = "cannot forward requests: check that this node can reach the leader's raft address"

// reachableLeader returns the leader for the probes and heartbeats of waiters, or the zero value if this node cannot
// reach it. It does not block.
func (n *Node) reachableLeader() (leader sema.Leader, self bool) {
	leader, _ = n.watcher.get()
	if leader.ID == n.cfg.ID {
		return leader, true
	}
	if leader.ID == "" || n.leaderIsSilent() || n.cannotForward(leader) {
		return sema.Leader{}, false
	}
	return leader, false
}

// leaderIsSilent reports whether Raft's heartbeats have stopped. They are at most a quarter of the election timeout apart.
func (n *Node) leaderIsSilent() bool {
	return time.Since(n.raft.LastContact()) > max(maxLeaderSilence, n.cfg.ElectionTimeout/3)
}

// cannotForward reports whether this node follows leader, but has no working connection for forwarded calls. Raft does
// not notice that, because the leader opens the connections for its heartbeats.
//
// pollLeader uses the connection every second, so it detects a failure and reconnects even if no client calls. Failed
// polls alone are not enough, because a busy leader lets them time out too.
func (n *Node) cannotForward(leader sema.Leader) bool {
	if leader.ID == "" || leader.ID == n.cfg.ID || n.watcher.sinceResponse() <= maxLeaderSilence {
		return false
	}
	conn, err := rpcclient.PeerConn(n.peers, rpcclient.LeaderPeer(n.peers, leader))
	return err != nil || !conn.Ready()
}
