package cluster

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster/internal/member"
)

// This file logs events for operators: one line when a condition begins and one when it ends.
// Individual calls are not logged.

// logLeader logs and counts a change of leader.
func (n *Node) logLeader(before, now sema.Leader) {
	if now.ID == before.ID || now.ID == "" {
		return
	}
	if now.ID != n.cfg.ID { // serveTerm logs this node's own election
		n.log.Info("leader changed", "leader", now.ID, "raftAddr", now.RaftAddr)
	}
	n.counters.LeaderChanges.Add(1)
}

// absentLeaderTimeout is how long the cluster may lack a leader before that is logged. It exceeds the
// duration of an election.
func (n *Node) absentLeaderTimeout() time.Duration { return max(4*n.cfg.ElectionTimeout, time.Second) }

// silenceTimeout is how long a node may be unreachable before that is logged. It exceeds the duration
// of a restart.
const silenceTimeout = 5 * time.Second

// watchPeers logs which nodes become unreachable or reachable again while this node leads. It runs
// until ctx is done.
func (n *Node) watchPeers(ctx context.Context) {
	observations := make(chan raft.Observation, 64)
	n.raft.RegisterObserver(raft.NewObserver(observations, false, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.FailedHeartbeatObservation, raft.ResumedHeartbeatObservation, raft.RaftState:
			return true
		}
		return false
	})) // never deregistered, because Raft stops with the node
	silent := map[raft.ServerID]bool{}
	for {
		select {
		case <-ctx.Done():
			return
		case o := <-observations:
			switch seen := o.Data.(type) {
			case raft.RaftState: // only a leader observes heartbeats
				clear(silent)
			case raft.FailedHeartbeatObservation: // repeated for every failed heartbeat
				if !silent[seen.PeerID] && time.Since(seen.LastContact) > silenceTimeout {
					silent[seen.PeerID] = true
					n.log.Warn("node is unreachable", "node", member.NodeID(seen.PeerID), "lastContact", seen.LastContact.UTC())
				}
			case raft.ResumedHeartbeatObservation:
				if silent[seen.PeerID] {
					delete(silent, seen.PeerID)
					n.log.Info("node is reachable again", "node", member.NodeID(seen.PeerID))
				}
			}
		}
	}
}

// logSlowDisk is called when a disk operation becomes slow and when it finishes. Its output is
// rate-limited.
func (n *Node) logSlowDisk(operation string, ended bool) {
	omitted, ok := n.slowDiskLogs.Allow()
	switch {
	case !ok:
	case ended:
		n.log.Info("slow disk operation finished", "operation", operation, "linesLeftOut", omitted)
	default:
		n.log.Warn("disk is slow", "operation", operation, "takesMoreThan", n.store.SlowAfter().String(),
			"endsNodeAfter", n.cfg.WatchdogTimeout.String(), "linesLeftOut", omitted)
	}
}
