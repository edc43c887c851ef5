package cluster

import (
	"context"
	"time"

	"github.com/semanode/sema/cluster/internal/member"
)

const (
	// diskChecksPerTimeout is the number of times per election timeout that a leader compares its disk
	// with its followers'.
	diskChecksPerTimeout = 8
	// The initial and maximum delay before a failed transfer is retried, in election timeouts.
	firstRetry, longestRetry = 5, 75
)

// resignIfDiskIsSlow transfers leadership if this node's disk is slower than those of a quorum of
// followers. That is the case if they have stored an entry for a whole election timeout that this node
// has not written yet, or repeatedly for shorter periods.
//
// While the followers form a quorum on their own, commits do not wait for this node's disk (see package
// consensus). But if one of them failed, every commit would, and if the disk hangs, this node shuts
// down. If the followers are no faster, a transfer gains nothing.
//
// The checks start at the election. They do not use the disk, which may have hung since the vote was
// written.
func (n *Node) resignIfDiskIsSlow(ctx context.Context) {
	ticker := time.NewTicker(n.cfg.ElectionTimeout / diskChecksPerTimeout)
	defer ticker.Stop()
	retry := firstRetry * n.cfg.ElectionTimeout
	var late uint64
	for behind := 0; ; { // behind counts checks, so a process pause of any length counts as one
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if now := n.raft.LaggingEntry(); now != 0 && now == late {
			behind++
		} else {
			late, behind = now, max(behind-1, 0)
		}
		if behind < diskChecksPerTimeout {
			continue
		}
		n.log.Warn("disk is slower than the followers' disks, transferring leadership", "lacksEntry", late)
		to, err := n.handOver(ctx, "")
		if err == nil || ctx.Err() != nil {
			n.log.Info("leadership transferred to a node with a faster disk", "node", member.NodeID(to.ID))
			return
		}
		n.log.Warn("leadership transfer failed", "triedAgainAfter", retry.String(), "error", err)
		select {
		case <-ctx.Done():
			return
		case <-time.After(retry):
		}
		behind = 0
		retry = min(2*retry, longestRetry*n.cfg.ElectionTimeout)
	}
}
