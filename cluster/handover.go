package cluster

import (
	"context"
	"errors"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/cluster/internal/consensus"
	"github.com/semanode/sema/cluster/internal/member"
)

// handOver makes another member the leader, and returns which one. If to is "", that is whichever member is ready
// first. Calls that come in the meantime wait until it is decided who leads. If the handover fails, this node goes on
// leading. Nothing in it waits for this node's disk, so that a leader whose disk hangs can be replaced.
func (n *Node) handOver(ctx context.Context, to raft.ServerID) (raft.Server, error) {
	next, err := n.raft.TransferLeadership(ctx, consensus.Successors{
		Able:       func() ([]raft.Server, error) { return n.ableToLead(to) },
		FinalEntry: n.finalClockEntry,
		BeforeElection: func() { // from now on another node may be elected at any moment, also during this leader's lease
			if l := n.leader.Load(); l != nil {
				l.lease.revoked.Store(true)
			}
		},
		Abort: n.stopNow,
	})
	if errors.Is(err, consensus.ErrNoSuccessor) || errors.Is(err, consensus.ErrNotTakenOver) {
		if n.raft.State() != raft.Leader {
			return next, n.notLeader()
		}
		return next, membershipError("%w", err)
	}
	return next, err
}

// ableToLead returns the members that may become the leader: only the given one, or all others if to is "".
func (n *Node) ableToLead(to raft.ServerID) (able []raft.Server, err error) {
	known := to == ""
	for _, s := range n.raft.GetConfiguration().Configuration().Servers {
		known = known || s.ID == to
		if s.Suffrage == raft.Voter && s.ID != n.member() && (to == "" || s.ID == to) {
			able = append(able, s)
		}
	}
	switch {
	case !known:
		return nil, notMemberError(member.NodeID(to))
	case len(able) == 0 && to != "":
		return nil, membershipError("node %s is not a voter yet: wait until it has caught up", member.NodeID(to))
	case len(able) == 0:
		return nil, membershipError("no other voter can become the leader")
	}
	return able, nil
}
