package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/cluster/internal/member"
)

const (
	// diskChecksPerTimeout is how often per election timeout a leader checks whether its disk is slower than those of
	// the others.
	diskChecksPerTimeout = 8
	// After how many election timeouts a leader tries to hand over again if that has failed: at first, and at most.
	firstRetry, longestRetry = 5, 75
)

// leaveWhenDiskIsSlow hands leadership over if this node's disk is slower than those of a quorum of its followers.
// That is so if they have had an entry for a whole election timeout that this node has not written yet, or for
// shorter times again and again.
//
// As long as the followers are a quorum by themselves, nobody waits for this node's disk, see package consensus. But
// if one of them failed, everybody would have to. And if the disk hangs, this node ends. If the others are no
// quicker, there is no reason to hand over.
//
// The checks begin when the node is elected. They do not need its disk, which may have hung since it wrote the vote.
func (n *Node) leaveWhenDiskIsSlow(ctx context.Context) {
	look := time.NewTicker(n.cfg.ElectionTimeout / diskChecksPerTimeout)
	defer look.Stop()
	retry := firstRetry * n.cfg.ElectionTimeout
	var late uint64
	for behind := 0; ; { // behind is counted in checks: a pause of the process counts as one, however long it is
		select {
		case <-ctx.Done():
			return
		case <-look.C:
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

// errNoAnswer ends the wait for an entry whose outcome this node cannot learn any more.
var errNoAnswer = errors.New("this node is no longer the leader, and its disk is not responding")

// awaitRaft returns when there is no point in waiting for raft's answers to the entries of a term any more. Either
// all are answered, which closes served, or the node ends, or another node leads while raft's main loop waits for the
// disk.
func (n *Node) awaitRaft(ctx context.Context, served <-chan struct{}) {
	select {
	case <-n.aborted:
		return
	case <-ctx.Done():
	}
	for {
		select {
		case <-served:
			return
		case <-n.aborted:
			return
		case <-time.After(n.cfg.ElectionTimeout / diskChecksPerTimeout):
			if n.raft.State() != raft.Leader {
				return
			}
		}
	}
}
