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

// StateName returns the name of a Raft state in status responses and metrics, such as "leader".
func stateName(s raft.RaftState) string { return strings.ToLower(s.String()) }

// startRaft starts Raft, which restores the newest snapshot. If the store is empty, it first writes the
// initial membership, which is the same on every initial member.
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

// checkAdmitted returns an error if the node joined the cluster earlier and has since lost its votes.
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
