package cluster

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/cluster/internal/boltfile"
	"github.com/semanode/sema/cluster/internal/consensus"
	"github.com/semanode/sema/cluster/internal/datadir"
)

// stateName returns the name of a state as status calls and metrics use it, such as "leader".
func stateName(s raft.RaftState) string { return strings.ToLower(s.String()) }

// startRaft starts raft, which restores the newest snapshot. If the store is empty, it writes the founding members
// into it first: every founding member writes the same list.
func (n *Node) startRaft(founding datadir.Founding) error {
	conf := consensus.Config{
		Member: n.member(), InCluster: func() bool { return n.founding.get().IsMember() },
		Store: n.store, Snapshots: countedSnapshots{snapshotsWithRoom{n.disk, n}, n.counters}, Machine: replicatedMachine{n.machine, n},
		Transport: n.trans, WrapTransport: n.cfg.Host.WrapTransport, OnRead: n.cfg.Host.BeforeReadLog,
		SnapshotInterval: n.cfg.SnapshotInterval, SnapshotThreshold: n.cfg.SnapshotThreshold, TrailingLogs: n.cfg.TrailingLogs,
		Aborted: n.aborted,
	}
	if !founding.Bootstrapped {
		if err := n.store.ForgetHalfBootstrap(); err != nil {
			return err
		}
	}
	exists, err := conf.HasState()
	switch {
	case err != nil:
		return err
	case founding.Joined:
		if err := n.checkAdmitted(founding); err != nil {
			return err
		}
	case !exists && founding.Bootstrapped:
		return fmt.Errorf("the log in %s is unexpectedly empty, so this node's votes are lost; %s",
			cmp.Or(n.cfg.DataDir, "the disk"), datadir.RecoveryAdvice)
	case !exists:
		members, err := founding.Membership()
		if err != nil {
			return err
		}
		if err := conf.Bootstrap(members); err != nil {
			return err
		}
	}
	if !founding.Bootstrapped && !founding.Joined {
		founding.Bootstrapped = true
		if err := n.writeFounding(founding); err != nil {
			return err
		}
		n.founding.set(founding)
	}
	if n.cfg.Host.OnOpen != nil {
		n.cfg.Host.OnOpen(n.machine)
	}
	return boltfile.CatchFault(func() (err error) {
		n.raft, err = consensus.New(conf)
		return err
	})
}

// checkAdmitted refuses to start a node that has joined the cluster before and has lost its votes since.
func (n *Node) checkAdmitted(founding datadir.Founding) error {
	admitted, err := n.store.GetUint64(admittedKey)
	if err != nil && err.Error() != consensus.KeyNotFound {
		return err
	}
	if founding.Bootstrapped && admitted != founding.Admitted {
		return fmt.Errorf("this node's votes are missing from %s; %s", cmp.Or(n.cfg.DataDir, "the disk"), datadir.RecoveryAdvice)
	}
	return nil
}
