package cluster

import (
	"cmp"
	"fmt"

	"github.com/semanode/sema/cluster/internal/boltfile"
	"github.com/semanode/sema/cluster/internal/consensus"
	"github.com/semanode/sema/cluster/internal/datadir"
)

// startRaft starts Raft, which restores the newest snapshot. If the store is empty, it first writes the
// initial membership, which is the same on every initial member.
func (n *Node) startRaft(record datadir.Founding) error {
	conf := consensus.Config{
		Member: n.serverID(), InCluster: func() bool { return n.record.get().IsMember() },
		Store: n.store, Snapshots: countedSnapshots{n.space.Guard(n.disk), n.counters}, Machine: replicatedMachine{n.machine, n},
		Transport: n.trans, WrapTransport: n.cfg.Host.WrapTransport, OnRead: n.cfg.Host.BeforeReadLog,
		SnapshotInterval: n.cfg.SnapshotInterval, SnapshotThreshold: n.cfg.SnapshotThreshold, TrailingLogs: n.cfg.TrailingLogs,
		Aborted: n.aborted,
	}
	if !record.Bootstrapped {
		if err := n.store.ForgetHalfBootstrap(); err != nil {
			return err
		}
	}
	exists, err := conf.HasState()
	switch {
	case err != nil:
		return err
	case record.Joined:
		if err := n.checkAdmitted(record); err != nil {
			return err
		}
	case !exists && record.Bootstrapped:
		return fmt.Errorf("the log in %s is unexpectedly empty, so this node's votes are lost; %s",
			cmp.Or(n.cfg.DataDir, "the disk"), datadir.RecoveryAdvice)
	case !exists:
		members, err := record.Membership()
		if err != nil {
			return err
		}
		if err := conf.Bootstrap(members); err != nil {
			return err
		}
	}
	if !record.Bootstrapped && !record.Joined {
		record.Bootstrapped = true
		if err := n.writeRecord(record); err != nil {
			return err
		}
		n.record.set(record)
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
func (n *Node) checkAdmitted(record datadir.Founding) error {
	admitted, err := n.store.GetUint64(admittedKey)
	if err != nil && err.Error() != consensus.KeyNotFound {
		return err
	}
	if record.Bootstrapped && admitted != record.Admitted {
		return fmt.Errorf("this node's votes are missing from %s; %s", cmp.Or(n.cfg.DataDir, "the disk"), datadir.RecoveryAdvice)
	}
	return nil
}
