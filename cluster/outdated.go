package cluster

import (
	"context"
	"time"

	"github.com/semanode/sema/internal/lib/wakeup"
)

// outdatedChecks is the number of consecutive checks, spread over [Node.absentLeaderTimeout], that must fail before a node
// is out of date. Counting checks makes a pause of the process count as one, however long it is.
const outdatedChecks = 8

// endOutdatedWatches ends the watches whenever this node is out of date, until ctx is done. It need not distinguish a
// partition from an outage, because a watch cannot begin on another node that is out of date; see [Node.awaitCatchUp].
// It never uses the disk, which may be stalled.
func (n *Node) endOutdatedWatches(ctx context.Context) {
	var committed uint64 // the leader's commit index at the last check that passed
	var lastApplied uint64
	failed := 0
	for wakeup.Sleep(ctx, n.absentLeaderTimeout()/outdatedChecks) {
		applied := n.raft.AppliedIndex()
		receivesEntries := applied > lastApplied
		lastApplied = applied
		if applied >= committed && n.hearsFromLeader(receivesEntries) {
			committed = n.commitProgress.last.Load()
			failed = 0
			continue
		}
		failed++
		if failed >= outdatedChecks {
			n.watches.Interrupt()
		}
	}
}

// hearsFromLeader reports whether this node leads, or gets entries or the commit index from a leader. Heartbeats are not
// enough: they have no commit index, and still arrive if the network loses only large packets.
func (n *Node) hearsFromLeader(receivesEntries bool) bool {
	switch n.Leader().ID {
	case "":
		return false
	case n.cfg.ID:
		return true
	}
	return receivesEntries || time.Since(n.watcher.lastResponse()) <= maxPollSilence
}
