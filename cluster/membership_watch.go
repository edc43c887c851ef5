package cluster

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster/internal/consensus"
	"github.com/semanode/sema/internal/lib/telemetry/ratelimit"
)

// watchMembership announces this node's address if it has changed, and shuts the node down if it was
// removed or is a copy. In these cases no leader can reach the node, so it queries the others only if it has no
// leader or has moved. A removed node that reaches no member keeps retrying, without a vote.
func (n *Node) watchMembership(ctx context.Context) {
	failureLogs := ratelimit.New(time.Minute, 1)
	for {
		leader, changed := n.watcher.get()
		var again <-chan time.Time
		if leader.ID == "" || n.hasMoved() {
			again = time.After(max(maxRetryDelay, 2*n.cfg.ElectionTimeout))
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
			continue
		case <-again:
		}
		n.checkMembership(ctx, failureLogs)
	}
}

// memberAddrs returns the Raft addresses of all members, followed by joinAddrs.
func (n *Node) memberAddrs() (addrs []string) {
	for _, s := range n.latestMembership().Servers {
		addrs = append(addrs, string(s.Address))
	}
	return append(addrs, n.joinAddrs()...)
}

// listedAddr returns this node's address in the membership, or "" if it is not listed.
func (n *Node) listedAddr() string {
	return consensus.AddressOf(n.latestMembership().Servers, n.serverID())
}

// hasMoved reports whether this node's address differs from the one in the membership.
func (n *Node) hasMoved() bool {
	listed := n.listedAddr()
	return listed != "" && listed != n.RaftAdvertise()
}

// checkMembership asks the other nodes whether this node is still a member, and announces its address
// if it has moved. failureLogs rate-limits the warning about a failed announcement.
func (n *Node) checkMembership(ctx context.Context, failureLogs *ratelimit.Limiter) {
	index, _ := n.members.get()
	since := max(index, n.record.get().Admitted, 1)
	nodes := n.survey(ctx, n.memberAddrs()...)
	for _, i := range nodes {
		if i.MembershipIndex >= since && !i.IsMember {
			n.fail(ErrRemoved)
			return
		}
	}
	if n.stopIfCopy(ctx, nodes) || !n.hasMoved() {
		return
	}
	// This node is queried last, because it may be the leader itself.
	switch _, err := n.announce(ctx, append(slices.Collect(maps.Keys(nodes)), n.RaftAdvertise()), true); {
	case err == nil:
		n.log.Info("announced this node's new address", "raftAddr", n.RaftAdvertise())
	case errors.Is(err, sema.ErrNotFound):
		n.fail(ErrRemoved)
	case errors.Is(err, sema.ErrMembership) && strings.Contains(err.Error(), copyMessage):
		n.quarantine(err)
	default:
		if _, ok := failureLogs.Allow(); ok {
			n.log.Warn("failed to announce this node's new address", "raftAddr", n.RaftAdvertise(), "error", err)
		}
	}
}
