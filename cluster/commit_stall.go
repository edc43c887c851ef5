package cluster

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/wire"
)

// Heartbeats alone keep a leader in office, so it can lead without committing, for example if its link drops large
// packets. The node only warns. It does not step down, because it has the longest log and could be elected again.

const (
	stallCheckPeriod = time.Second

	// A stall is reported once it exceeds the longest interruption that docs/reference/exceptions.md allows.
	stallGrace            = 5 * time.Second
	stallElectionTimeouts = 5
)

// commitSample is Raft's state at one check.
type commitSample struct {
	leading         bool
	term            uint64
	committed, last uint64
}

func (n *Node) sampleCommits() commitSample {
	return commitSample{
		leading:   n.raft.State() == raft.Leader,
		term:      n.raft.CurrentTerm(),
		committed: n.raft.CommitIndex(),
		last:      n.raft.LastIndex(),
	}
}

// stalledSince reports whether a leader has committed none of the entries that it had at the previous check.
func (s commitSample) stalledSince(previous commitSample) bool {
	sameLeadership := s.leading && previous.leading && s.term == previous.term
	hadPendingEntries := previous.last > previous.committed
	return sameLeadership && hadPendingEntries && s.committed == previous.committed
}

// watchCommits keeps n.commitStalled up to date until ctx is done.
func (n *Node) watchCommits(ctx context.Context) {
	limit := stallGrace + stallElectionTimeouts*n.cfg.ElectionTimeout
	var previous commitSample
	var stalledFor time.Duration // counted in checks, so that a process pause of any length counts as one
	for wakeup.Sleep(ctx, stallCheckPeriod) {
		current := n.sampleCommits()
		if current.stalledSince(previous) {
			stalledFor += stallCheckPeriod
		} else {
			stalledFor = 0
		}
		previous = current

		stalled := stalledFor >= limit
		wasStalled := n.commitStalled.Swap(stalled)
		if wasStalled && !stalled {
			n.log.Info("commit stall ended", "leading", current.leading)
		}
	}
}

// commitStallWarnings warns if this node leads but cannot commit its entries.
func (n *Node) commitStallWarnings() []string {
	if !n.commitStalled.Load() {
		return nil
	}
	return []string{wire.CommitStallWarning + ", because no majority stores its entries: " +
		"unless a follower is still catching up, check whether the network drops large packets (MTU), and check the nodes' disks"}
}
