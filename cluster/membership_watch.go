package cluster

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/semanode/sema"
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
		if leader.ID == "" || n.membership.hasMoved() {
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

// checkMembership asks the other nodes whether this node is still a member, and announces its address
// if it has moved. failureLogs rate-limits the warning about a failed announcement.
func (n *Node) checkMembership(ctx context.Context, failureLogs *ratelimit.Limiter) {
	index, _ := n.members.get()
	since := max(index, n.record.get().Admitted, 1)
	nodes := n.identities.survey(ctx, n.membership.contactAddrs()...)
	for _, i := range nodes {
		if i.MembershipIndex >= since && !i.IsMember {
			n.fail(ErrRemoved)
			return
		}
	}
	if n.stopIfCopy(ctx, nodes) || !n.membership.hasMoved() {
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
