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
	// How often the leader asks which log entries the others know, at first and at most.
	firstLevelPeriod = 20 * time.Millisecond
	levelPeriod      = time.Second
	// A member that has not answered by then counts as one of an older version.
	levelsAnswered = 3 * time.Second
)

const (
	// If a member is not heard from, or is too old, limits do not count. The leader logs that after
	// ignoredLimitsAfter, and again every ignoredLimitsPeriod.
	ignoredLimitsAfter  = 3 * time.Second
	ignoredLimitsPeriod = 10 * time.Minute
)

// ownLevel returns the highest level of log entries that this node understands.
func (n *Node) ownLevel() int { return cmp.Or(n.cfg.Host.Level, fsm.Level) }

// limitLevel makes sure that every member understands a command. If some do not know accounts yet, it removes the
// account from an acquire, which then counts towards no limit: during an upgrade it is better to ignore limits than
// to keep callers waiting. Any other command that is too new is refused.
func (l *leader) limitLevel(c *fsm.Command) error {
	behind := l.behind.Load() // before the level, which is raised before nobody is behind any more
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
	case behind == nil: // in the first moments of a cluster, callers try again instead
		return fmt.Errorf("%w: not all nodes have reported yet whether they support more than exclusive locks", sema.ErrOverloaded)
	}
	return fmt.Errorf("%w: until then, only exclusive locks without a minimum hold time are available: %s", sema.ErrUpgrading, strings.Join(*behind, ", "))
}

// watchUpgrade raises the level of the log as soon as all members understand a higher one.
func (l *leader) watchUpgrade() {
	n, period := l.node, firstLevelPeriod
	warnAt, heardAt := time.Now().Add(ignoredLimitsAfter), time.Now().Add(levelsAnswered)
	for int(l.level.Load()) < n.ownLevel() {
		lowest, behind, silent := n.lowestLevel(l.ctx)
		if lowest > int(l.level.Load()) {
			if err := l.raiseLevel(); err != nil && l.ctx.Err() == nil {
				n.log.Warn("failed to raise the feature level, will retry", "error", err)
			}
		} else if len(behind) > 0 && !time.Now().Before(warnAt) && l.ignoresLimits() && l.ctx.Err() == nil {
			warnAt = time.Now().Add(ignoredLimitsPeriod)
			n.log.Warn("quotas on locks and waiters are not enforced until all members run a version that supports them at the same time: start, upgrade or remove (semanode remove) the missing members",
				"missing", strings.Join(behind, ", "))
		}
		if silent == 0 && lowest <= int(l.level.Load()) || time.Now().After(heardAt) {
			l.behind.Store(&behind)
		}
		select {
		case <-l.ctx.Done():
			return
		case <-time.After(period):
			period = min(2*period, levelPeriod)
		}
	}
	l.behind.Store(new([]string))
}

// ignoresLimits reports whether limits are configured that do not count yet, because not all members know them.
func (l *leader) ignoresLimits() bool {
	return int(l.level.Load()) < fsm.LevelAccounts && l.node.access != nil && l.node.access.Policy().Counts()
}

// raiseLevel writes the level that all members understand into the log. From then on, commands of that level are
// proposed.
//
// What the members have answered may soon be wrong: a member that understands less may join, or one may go back to an
// older version. So they are asked again here, where nobody can join. Once the level is in the log, a node that
// understands less is neither taken in nor able to start.
func (l *leader) raiseLevel() error {
	n := l.node
	return backend{n}.change(l.ctx, func(raft.Configuration) error {
		lowest, _, _ := n.lowestLevel(l.ctx)
		if lowest <= int(l.level.Load()) {
			return nil
		}
		n.raft.AwaitTransfer(l.ctx)
		if _, err := l.awaitEntry(l.proposeEntry(newEntry(newProposal(fsm.Mark(lowest))))); err != nil {
			return err
		}
		uncounted := l.ignoresLimits()
		l.level.Store(int32(lowest))
		n.log.Info("feature level raised", "level", lowest)
		if uncounted && !l.ignoresLimits() {
			n.log.Info("quotas on locks and waiters are now enforced")
		}
		return nil
	})
}

// lowestLevel returns the highest level of log entries that all members understand. A member that does not answer
// counts as an old one. behind lists the members that do not answer, or understand less than this node, and silent
// counts those that do not answer.
func (n *Node) lowestLevel(ctx context.Context) (lowest int, behind []string, silent int) {
	membership := n.raft.GetConfiguration()
	if membership.Error() != nil {
		return fsm.LevelBase, nil, 1
	}
	lowest = n.ownLevel()
	for _, s := range membership.Configuration().Servers {
		if s.ID == n.member() {
			continue
		}
		id, level := member.NodeID(s.ID), fsm.LevelBase
		i, err := n.askIdentity(ctx, string(s.Address))
		if err == nil && i.ID == id {
			level = max(level, i.Level)
		}
		switch {
		case err != nil:
			behind = append(behind, id+" (unreachable)")
			silent++
		case i.ID != id:
			behind = append(behind, fmt.Sprintf("%s (its address now belongs to %s)", id, i.ID))
		case level < n.ownLevel():
			behind = append(behind, id+" (older version)")
		}
		lowest = min(lowest, level)
	}
	return lowest, behind, silent
}
