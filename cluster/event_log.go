package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster/internal/datadir"
	"github.com/semanode/sema/cluster/internal/member"
)

// Events that an operator wants to know of: one line when something begins, and one when it
// is over. Calls are not logged.

// logLeader logs that there is another leader, and counts the changes.
func (n *Node) logLeader(before, now sema.Leader) {
	if now.ID == before.ID || now.ID == "" {
		return
	}
	if now.ID != n.cfg.ID { // this node logs by itself that it leads
		n.log.Info("leader changed", "leader", now.ID, "raftAddr", now.RaftAddr)
	}
	n.counters.leaderChanges.Add(1)
}

// absentLeaderTimeout is for how long there may be no leader before that is logged. An election takes less.
func (n *Node) absentLeaderTimeout() time.Duration { return max(4*n.cfg.ElectionTimeout, time.Second) }

// silenceTimeout is for how long a node must not answer before that is logged. A restart takes less.
const silenceTimeout = 5 * time.Second

// watchPeers logs, while this node leads, which nodes no longer answer, and which answer again.
// It runs until ctx ends.
func (n *Node) watchPeers(ctx context.Context) {
	observations := make(chan raft.Observation, 64)
	n.raft.RegisterObserver(raft.NewObserver(observations, false, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.FailedHeartbeatObservation, raft.ResumedHeartbeatObservation, raft.RaftState:
			return true
		}
		return false
	})) // never deregistered, as raft ends with the node
	silent := map[raft.ServerID]bool{}
	for {
		select {
		case <-ctx.Done():
			return
		case o := <-observations:
			switch seen := o.Data.(type) {
			case raft.RaftState: // only a leader hears of heartbeats
				clear(silent)
			case raft.FailedHeartbeatObservation: // raft reports it again for each heartbeat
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

// overload logs when the proposer's queue begins to refuse commands, and when that is over.
type overload struct {
	active  atomic.Bool
	refused atomic.Uint64 // commands, since it began
	last    atomic.Int64  // when, in Unix nanoseconds
}

// overloadEndsAfter is how long nothing must have been refused for an overload to be over.
const overloadEndsAfter = 10 * time.Second

// refuse counts n commands that were refused because the queue is full.
func (l *leader) refuse(n int64) {
	over := &l.node.overload
	l.node.counters.overloaded.Add(uint64(n))
	over.refused.Add(uint64(n))
	over.last.Store(time.Now().UnixNano())
	if over.active.CompareAndSwap(false, true) {
		l.node.log.Warn("overloaded: rejecting commands until the proposal queue drains", "queue", cap(l.queue))
	}
}

// endIfOver ends the overload if nothing was refused for a while. It is called now and then.
func (v *overload) endIfOver(n *Node) {
	if v.active.Load() && time.Now().UnixNano()-v.last.Load() > int64(overloadEndsAfter) && v.active.CompareAndSwap(true, false) {
		n.log.Info("no longer overloaded", "refused", v.refused.Swap(0))
	}
}

// logSlowDisk is called when a disk operation takes long, and when it has ended. On a disk that
// stays slow only some of these are logged.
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

// logSizePeriod is how often the size of the log is measured.
const logSizePeriod = 15 * time.Second

// watchLogSize measures the size of the log until ctx ends. Metrics do not do that when they are
// read, as they would have to wait for the disk.
func (n *Node) watchLogSize(ctx context.Context) {
	tick := time.NewTicker(logSizePeriod)
	defer tick.Stop()
	for {
		n.counters.diskBytes.Store(datadir.Size(n.cfg.DataDir))
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}
