package cluster

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster/internal/member"
	"github.com/semanode/sema/fsm"
)

const (
	// The initial and maximum interval at which the leader polls the members' feature levels.
	firstLevelPeriod = 20 * time.Millisecond
	levelPeriod      = time.Second
	// A member that has not responded after levelResponseTimeout is treated as an older version.
	levelResponseTimeout = 3 * time.Second
)

const (
	// Quotas are not enforced while a member is unreachable or too old to support them. The leader logs
	// that after ignoredQuotasAfter, and then every ignoredQuotasPeriod.
	ignoredQuotasAfter  = 3 * time.Second
	ignoredQuotasPeriod = 10 * time.Minute
)

// ownLevel returns the highest feature level that this node supports.
func (n *Node) ownLevel() int { return cmp.Or(n.cfg.Host.Level, fsm.Level) }

// checkLevel ensures that every member can apply a command. If some do not support accounts yet, it
// removes the account from an acquire, which then counts against no quota: during an upgrade, ignoring
// quotas is better than blocking callers. It rejects any other command that is too new.
func (l *leader) checkLevel(c *fsm.Command) error {
	outdated := l.outdated.Load() // read before the level, which is raised before this list is cleared
	known := max(fsm.LevelBase, int(l.level.Load()))
	if c.Level() <= known {
		return nil
	}
	if known < fsm.LevelAccounts {
		c.Account = nil
	}
	switch {
	case c.Level() <= known:
		return nil
	case outdated == nil: // the cluster has only just started, so callers should retry
		return fmt.Errorf("%w: not all nodes have reported yet whether they support more than exclusive locks", sema.ErrOverloaded)
	}
	return fmt.Errorf("%w: until then, only exclusive locks without a minimum hold time are available: %s", sema.ErrUpgrading, strings.Join(*outdated, ", "))
}

// watchUpgrade raises the log's feature level as soon as all members support a higher one.
func (l *leader) watchUpgrade() {
	n, period := l.node, firstLevelPeriod
	warnAt, responseDeadline := time.Now().Add(ignoredQuotasAfter), time.Now().Add(levelResponseTimeout)
	for int(l.level.Load()) < n.ownLevel() {
		lowest, outdated, silent := n.lowestLevel(l.ctx)
		if lowest > int(l.level.Load()) {
			if err := l.raiseLevel(); err != nil && l.ctx.Err() == nil {
				n.log.Warn("failed to raise the feature level, will retry", "error", err)
			}
		} else if len(outdated) > 0 && !time.Now().Before(warnAt) && l.ignoresQuotas() && l.ctx.Err() == nil {
			warnAt = time.Now().Add(ignoredQuotasPeriod)
			n.log.Warn("quotas on locks and waiters are not enforced until all members run a version that supports them at the same time: start, upgrade or remove (semanode remove) the missing members",
				"missing", strings.Join(outdated, ", "))
		}
		if silent == 0 && lowest <= int(l.level.Load()) || time.Now().After(responseDeadline) {
			l.outdated.Store(&outdated)
		}
		select {
		case <-l.ctx.Done():
			return
		case <-time.After(period):
			period = min(2*period, levelPeriod)
		}
	}
	l.outdated.Store(new([]string))
}

// ignoresQuotas reports whether quotas are configured but not enforced, because some members do not
// support them.
func (l *leader) ignoresQuotas() bool {
	return int(l.level.Load()) < fsm.LevelAccounts && l.node.access != nil && l.node.access.Policy().Counts()
}

// raiseLevel commits the highest feature level that all members support.
//
// Earlier responses may be outdated, because an older node may have joined or a member may have been
// downgraded. It therefore polls the members again while membership changes are blocked. Once the level
// is in the log, a node that does not support it can neither join nor start.
func (l *leader) raiseLevel() error {
	n := l.node
	return backend{n}.withMembership(l.ctx, func(raft.Configuration) error {
		lowest, _, _ := n.lowestLevel(l.ctx)
		if lowest <= int(l.level.Load()) {
			return nil
		}
		n.raft.AwaitTransfer(l.ctx)
		if _, err := l.awaitEntry(l.proposeEntry(newEntry(newProposal(fsm.Mark(lowest))))); err != nil {
			return err
		}
		wasIgnoring := l.ignoresQuotas()
		l.level.Store(int32(lowest))
		n.log.Info("feature level raised", "level", lowest)
		if wasIgnoring && !l.ignoresQuotas() {
			n.log.Info("quotas on locks and waiters are now enforced")
		}
		return nil
	})
}

// lowestLevel returns the highest feature level that all members support. An unreachable member counts
// as supporting only the base level. outdated lists the members that are unreachable or support less
// than this node, and silent is the number of unreachable ones.
func (n *Node) lowestLevel(ctx context.Context) (lowest int, outdated []string, silent int) {
	membership := n.raft.GetConfiguration()
	if membership.Error() != nil {
		return fsm.LevelBase, nil, 1
	}
	lowest = n.ownLevel()
	for _, s := range membership.Configuration().Servers {
		if s.ID == n.serverID() {
			continue
		}
		id, level := member.NodeID(s.ID), fsm.LevelBase
		i, err := n.fetchIdentity(ctx, string(s.Address))
		if err == nil && i.ID == id {
			level = max(level, i.Level)
		}
		switch {
		case err != nil:
			outdated = append(outdated, id+" (unreachable)")
			silent++
		case i.ID != id:
			outdated = append(outdated, fmt.Sprintf("%s (its address now belongs to %s)", id, i.ID))
		case level < n.ownLevel():
			outdated = append(outdated, id+" (older version)")
		}
		lowest = min(lowest, level)
	}
	return lowest, outdated, silent
}
