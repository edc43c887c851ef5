package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/semanode/sema/cluster/internal/datadir"
)

// Nodes that share one configuration, such as the pods of a StatefulSet, set both [Config.Peers] and
// [Config.Join]. An initial member with an empty disk must then determine whether the cluster is being
// bootstrapped, or already exists and the disk was lost. In the second case its votes are gone, so it
// must not participate under its old name. It joins as a new member instead.
//
// Safety does not depend on this decision. A bootstrapping node participates only under the rules in
// join.go, and a joining node only after a leader has added it. A wrong decision only makes a node
// wait:
//
//   - The other nodes are down or partitioned away, so none reports that the cluster exists. The node
//     tries to bootstrap. It cannot create a second cluster, because that requires all initial members
//     and there are several. It retries until a node reports the cluster. By then Raft is running under
//     the old name, so the node exits, and joins after its restart.
//   - All initial members have lost their disks, but members that joined later have not. Those are in
//     [Config.Join] and are queried too, so no second cluster is bootstrapped, and an operator can
//     restore from their data. A second cluster arises only if a partition hides all of them from all
//     initial members, as it would without Config.Join.
//   - The disk was lost during bootstrap. Some nodes have recorded the old disk, and the others cannot
//     participate. The node waits for a leader that will never be elected. Nothing was acknowledged,
//     and the log message advises starting over.
//   - The cluster is being bootstrapped with the current disk, and this node is late. The participating
//     nodes have recorded this disk, so the node continues to bootstrap.
//
// The old membership remains until an operator removes it. A node cannot know whether its old disk is
// lost or only temporarily missing, and removing members automatically could leave an unintended
// majority.

// errDiskLost stops a node that started to bootstrap but must join instead.
var errDiskLost = errors.New("the cluster already exists and recorded a different disk for this node, " +
	"so that disk is presumed lost: restart the node to join as a new member")

// rejoinIfDiskIsLost returns the bootstrap record with which a new node continues: r itself, or the
// record of a joining node if this is an initial member that has lost its disk.
func (n *Node) rejoinIfDiskIsLost(ctx context.Context, r datadir.BootstrapRecord) (datadir.BootstrapRecord, error) {
	if r.Joined || r.IsMember() || !n.diskIsLost(ctx, r) {
		return r, nil
	}
	n.log.Warn("the cluster recorded a different disk for this node, presumed lost: joining as a new member", "id", r.NodeID)
	// The disk may have a log from an attempt to bootstrap. That log contains the initial membership,
	// but nothing that this node voted for or acknowledged. Opening it locks the directory.
	if err := n.openLog(r); err != nil {
		return r, err
	}
	r.Bootstrapped = false // otherwise the empty log would be treated as lost
	if err := n.writeRecord(r); err != nil {
		return r, err
	}
	first, err := n.disk.FirstIndex()
	if err != nil {
		return r, err
	}
	last, err := n.disk.LastIndex()
	if err == nil && last > 0 {
		err = n.disk.DeleteRange(first, last)
	}
	return r.Rejoining(), err
}

// diskIsLost asks the nodes at joinAddrs whether they bootstrapped the cluster with a different disk
// for this node. One such response is enough, unless another node has recorded the current disk. A disk
// that was restored from a backup is never considered lost, because the other nodes may be left over
// from the previous cluster.
func (n *Node) diskIsLost(ctx context.Context, r datadir.BootstrapRecord) bool {
	if len(n.cfg.Join) == 0 || r.Restored != "" {
		return false
	}
	n.record.set(r) // for the introduction in identity requests
	var lost, known atomic.Bool
	var wg sync.WaitGroup
	for _, addr := range n.joinAddrs() {
		wg.Go(func() {
			i, err := n.identities.fetch(ctx, addr)
			// A cluster that was restored from a backup of r's cluster counts as the same one.
			if err != nil || !i.Founded || i.Founders != r.Peers || i.ClusterName != r.ClusterName {
				return
			}
			if i.Known == r.Incarnation {
				known.Store(true)
			} else {
				lost.Store(true)
			}
		})
	}
	wg.Wait()
	return lost.Load() && !known.Load()
}

// joinAddrs returns the Raft addresses at which to look for members: Config.Join and, if that is set,
// the other initial members.
func (n *Node) joinAddrs() []string {
	addrs := slices.Clone(n.cfg.Join)
	if len(addrs) == 0 {
		return nil
	}
	for _, p := range n.cfg.Peers {
		if p.ID != n.cfg.ID && !slices.Contains(addrs, p.Addr) {
			addrs = append(addrs, p.Addr)
		}
	}
	return addrs
}
