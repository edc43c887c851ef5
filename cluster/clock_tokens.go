package cluster

import (
	"context"
	"errors"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/cluster/internal/leader"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/wakeup"
)

// This file decides when a leader enables clock tokens. See [Config.ClockTokens].

// wantsClockTokens returns the setting that this node announces to the others.
func (n *Node) wantsClockTokens() bool { return n.cfg.ClockTokens || n.machine.ClockTokens() }

// clockTokensPending reports whether this node has the setting, but the cluster has not enabled it.
func (n *Node) clockTokensPending() bool { return n.cfg.ClockTokens && !n.machine.ClockTokens() }

// hasGranted reports whether a cluster without clock tokens has granted a lock since it was created or restored.
func (n *Node) hasGranted() bool { return n.machine.Facts().LastToken%(1<<fsm.TokenShift) != 0 }

// startsWithClockTokens implements [leader.Config.StartsWithClockTokens].
//
// A new or restored cluster must not serve before the decision, so it cannot wait for a member that has failed. A
// majority decides, unless a reachable member lacks the setting. The initial members have already compared their
// settings in [Node.bootstrap].
func (n *Node) startsWithClockTokens(ctx context.Context) (bool, error) {
	if !n.clockTokensPending() || n.hasGranted() {
		return false, nil
	}
	switch poll := n.pollClockTokens(ctx, n.latestMembership()); {
	case poll.refused:
		return false, nil
	case poll.majority:
		return true, nil
	}
	return false, errors.New("too few members have reported whether they use clock tokens")
}

// watchClockTokens enables clock tokens in a serving cluster as soon as all members have the setting.
func (n *Node) watchClockTokens(ctx context.Context, l *leader.Leader) {
	for running := true; running && n.clockTokensPending(); running = wakeup.Sleep(ctx, levelPeriod) {
		if !n.pollClockTokens(ctx, n.latestMembership()).unanimous {
			continue
		}
		err := backend{n}.withMembership(ctx, func(members raft.Configuration) error {
			if !n.pollClockTokens(ctx, members).unanimous { // a node may have joined since the first poll
				return nil
			}
			return l.EnableClockTokens()
		})
		if err != nil && ctx.Err() == nil {
			n.log.Warn("failed to enable clock tokens, will retry", "error", err)
		}
	}
}

// A clockTokensPoll summarizes the members' settings.
type clockTokensPoll struct {
	unanimous bool // all members have the setting
	majority  bool // most voters have it
	refused   bool // a member responded that it does not
}

func (n *Node) pollClockTokens(ctx context.Context, members raft.Configuration) clockTokensPoll {
	poll := clockTokensPoll{unanimous: true}
	var voters, inFavor int
	for _, s := range members.Servers {
		wants, responded := n.memberWantsClockTokens(ctx, s)
		if !wants {
			poll.unanimous = false
			poll.refused = poll.refused || responded
		}
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if wants {
			inFavor++
		}
	}
	poll.majority = inFavor > voters/2
	return poll
}

func (n *Node) memberWantsClockTokens(ctx context.Context, s raft.Server) (wants, responded bool) {
	if s.ID == n.serverID() {
		return n.wantsClockTokens(), true
	}
	i, err := n.fetchIdentity(ctx, string(s.Address))
	if err != nil || n.checkIdentity(s, i) != nil {
		return false, false
	}
	return i.ClockTokens, true
}

// clockTokensWarnings warns while the cluster grants small tokens despite this node's setting.
func (n *Node) clockTokensWarnings() []string {
	if !n.clockTokensPending() || !n.hasGranted() || n.Leader().ID == "" {
		return nil
	}
	return []string{"clock tokens are not enabled yet: run every member with --clock-tokens (Config.ClockTokens)"}
}
