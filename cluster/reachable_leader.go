package cluster

import (
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster/internal/consensus"
	"github.com/semanode/sema/internal/client/rpcclient"
)

const (
	// maxLeaderStall is how long a follower that has lost contact with the leader still reports it. Waiters must leave
	// such a follower before their queue positions expire, so it does not wait for a long election timeout.
	maxLeaderStall = 2 * time.Second
	// fastPollPeriod is the interval of polls if the election timeout is long; see [leaderLink.pollPeriod].
	fastPollPeriod = 200 * time.Millisecond
	// maxPollSilence allows for the age of the last response when a stall begins, and for reconnecting when it ends.
	maxPollSilence = maxLeaderStall + fastPollPeriod + 50*time.Millisecond
	// minForwardingFailures is the evidence for [leaderLink.cannotForward]. One poll can fail just after a stall has ended.
	minForwardingFailures = 2
)

// cannotForwardProblem describes a node for which [leaderLink.cannotForward] is true.
const cannotForwardProblem = "cannot forward requests: check that this node can reach the leader's raft address"

// leaderLink reports whether this node can reach the leader, from Raft's heartbeats and the results of the polls.
type leaderLink struct {
	self            string // this node's ID
	raft            *consensus.Raft
	peers           *rpcclient.Peers
	watcher         *leaderWatcher
	electionTimeout time.Duration
}

// reachableLeader returns the leader for the probes and heartbeats of waiters, or the zero value if this node cannot
// reach it. It does not block.
func (l *leaderLink) reachableLeader() (leader sema.Leader, self bool) {
	leader, _ = l.watcher.get()
	if leader.ID == l.self {
		return leader, true
	}
	if leader.ID == "" || l.leaderIsSilent() || l.leaderIgnoresPolls(leader) {
		return sema.Leader{}, false
	}
	return leader, false
}

// leaderIsSilent reports whether Raft's heartbeats have stopped. They are at most a quarter of the election timeout apart.
func (l *leaderLink) leaderIsSilent() bool {
	return time.Since(l.raft.LastContact()) > maxLeaderStall+l.electionTimeout/4
}

// leaderIgnoresPolls reports whether this node has no working connection to leader for forwarded calls, for any reason.
//
// [leaderPoll] uses the connection regularly, so it detects a failure and reconnects even if no client calls. Failed
// polls alone are not enough, because a busy leader lets them time out too.
func (l *leaderLink) leaderIgnoresPolls(leader sema.Leader) bool {
	return time.Since(l.watcher.lastResponse()) > maxPollSilence && !l.connectedTo(leader)
}

func (l *leaderLink) connectedTo(leader sema.Leader) bool {
	conn, err := rpcclient.PeerConn(l.peers, rpcclient.LeaderPeer(l.peers, leader))
	return err == nil && conn.Ready()
}

// cannotForward reports whether this node receives Raft's heartbeats from leader, but cannot forward calls to it. Raft
// does not notice that, because the leader opens the connections for its heartbeats. A stalled leader does not count,
// because it would make all followers unready at once.
func (l *leaderLink) cannotForward(leader sema.Leader) bool {
	if leader.ID == "" || leader.ID == l.self {
		return false
	}
	return l.watcher.forwardingFailures() >= minForwardingFailures && l.leaderIgnoresPolls(leader)
}

// recordFailedPoll counts a failed poll as evidence for cannotForward if the leader was running. contact is the last
// Raft contact before the poll began.
func (l *leaderLink) recordFailedPoll(leader sema.Leader, contact time.Time) {
	leaderWasRunning := contact.Sub(l.watcher.lastResponse()) > maxPollSilence
	if leaderWasRunning && !l.connectedTo(leader) {
		l.watcher.forwardingFailed()
	}
}

// pollPeriod returns the delay after a successful poll. With a short election timeout, Raft itself abandons a stalled
// leader before leaderIgnoresPolls can mistake the delay for a part of the stall.
func (l *leaderLink) pollPeriod() time.Duration {
	if l.electionTimeout+commitProgressPeriod > maxLeaderStall {
		return fastPollPeriod
	}
	return commitProgressPeriod
}
