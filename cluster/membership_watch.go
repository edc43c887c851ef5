package cluster

import (
	"context"
	"encoding/hex"
	"errors"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/telemetry/ratelimit"
)

// watchMembership announces this node's address if it has changed, and shuts the node down if it was
// removed. In both cases no leader can reach the node, so it queries the others only if it has no
// leader or has moved.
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
		if err := n.checkMembership(ctx, failureLogs); err != nil && ctx.Err() == nil {
			n.log.Debug("failed to check this node's membership", "error", err)
		}
	}
}

// otherAddrs returns the Raft addresses of the other members, followed by joinAddrs.
func (n *Node) otherAddrs() (addrs []string) {
	for _, s := range n.otherMembers() {
		addrs = append(addrs, string(s.Address))
	}
	return append(addrs, n.joinAddrs()...)
}

// hasMoved reports whether this node's address differs from the one in the membership.
func (n *Node) hasMoved() bool {
	for _, s := range n.latestMembership().Servers {
		if s.ID == n.serverID() {
			return s.Address != n.trans.LocalAddr()
		}
	}
	return false
}

// checkMembership asks the other nodes whether this node is still a member, and announces its address
// if it has moved. failureLogs rate-limits the warning about a failed announcement.
func (n *Node) checkMembership(ctx context.Context, failureLogs *ratelimit.Limiter) error {
	addrs := n.otherAddrs()
	index, _ := n.members.get()
	since := max(index, n.record.get().Admitted, 1)
	var errs []error
	for _, addr := range addrs {
		i, err := n.fetchIdentity(ctx, addr)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if i.MembershipIndex >= since && !i.IsMember && hex.EncodeToString(i.ClusterID[:]) == n.clusterID() {
			n.fail(ErrRemoved)
			return nil
		}
	}
	if n.hasMoved() {
		_, err := n.announce(ctx, addrs, true)
		if errors.Is(err, sema.ErrNotFound) {
			n.fail(ErrRemoved)
			return nil
		}
		if err != nil {
			if _, ok := failureLogs.Allow(); ok {
				n.log.Warn("failed to announce this node's new address", "raftAddr", string(n.trans.LocalAddr()), "error", err)
			}
			return nil
		}
		n.log.Info("announced this node's new address", "raftAddr", string(n.trans.LocalAddr()))
	}
	return errors.Join(errs...)
}
