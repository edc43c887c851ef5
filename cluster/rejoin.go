package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/semanode/sema/cluster/internal/datadir"
	"github.com/semanode/sema/transport"
)

// Nodes that are all started in the same way, such as the pods of a StatefulSet, have both [Config.Peers] and
// [Config.Join]. So a founding member whose disk is empty has to find out what that means: the cluster is to be founded,
// or it exists and the disk was lost. Then the node must not take part as the founding member that it was, whose votes
// are gone. It joins, as a member with another name.
//
// Who may vote does not depend on the answer. A node that founds enters only as the top of join.go says, and one that
// joins only when a leader has made it a member. If the answer is wrong, a node waits that could go on, and no more:
//
//   - Others are down, or a partition hides them, and nobody says that the cluster exists. The node goes on as a founder.
//     It cannot found another cluster, because that takes all founding members, and those are several. It asks again
//     until one says so. By then raft runs under the founding member's name, so the node ends, and joins when it is
//     started again.
//   - The disks of all founding members are lost, and members that joined later have theirs. Those are in [Config.Join],
//     and are asked, too. So nothing is founded beside what they hold, and somebody can restore it. Only if a partition
//     hides all of those from all founding members is a second cluster founded, as it would be without Config.Join.
//   - The disk was lost while the cluster was founded. Some have then entered with the old disk, and others cannot. The
//     node waits for a leader that there will never be. Nothing was acknowledged, and the log says to begin again.
//   - The cluster is being founded with this very disk, and this node is late. Whoever has entered knows the disk, and
//     the node goes on as a founder.
//
// Its old membership stays until somebody removes it. A node cannot know whether its old disk is lost or only missing
// for a while, and removing members by itself could leave a majority that nobody meant.

// errDiskLost ends a node that has to join and was started as a founding member.
var errDiskLost = errors.New("the cluster already exists and recorded a different disk for this node, so that disk is presumed lost: restart the node to join as a new member")

// rejoinIfDiskIsLost returns the founding record with which a new node goes on: its own, or that of a node that joins if
// it was a founding member and has lost its disk.
func (n *Node) rejoinIfDiskIsLost(ctx context.Context, r datadir.Founding) (datadir.Founding, error) {
	if r.Joined || r.IsMember() || !n.diskIsLost(ctx, r) {
		return r, nil
	}
	n.log.Warn("the cluster recorded a different disk for this node, presumed lost: joining as a new member", "id", r.NodeID)
	// The disk may have the log of an attempt to found the cluster. It has the founding membership, and nothing that
	// this node has voted for or acknowledged. Opening it locks the directory.
	if err := n.openLog(r); err != nil {
		return r, err
	}
	r.Bootstrapped = false // or an empty log would count as lost
	if err := n.writeFounding(r); err != nil {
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

// diskIsLost asks the other founding members, and those to join, whether they have founded the cluster with another disk
// of this node. One that says so is enough, unless another knows the disk that is there. A disk to which a backup was
// restored is none that was lost: the others may be left over from the cluster before.
func (n *Node) diskIsLost(ctx context.Context, r datadir.Founding) bool {
	if len(n.cfg.Join) == 0 || r.Restored != "" {
		return false
	}
	n.founding.set(r) // introduces this node
	var lost, known atomic.Bool
	var wg sync.WaitGroup
	for _, addr := range n.joinAddrs() {
		wg.Go(func() {
			i, err := n.askIdentity(ctx, addr)
			if err != nil || !hasFounded(i, r) {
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

// hasFounded reports whether a node has taken part in the cluster that a founding record is about. That may have been
// restored from a backup since.
func hasFounded(i transport.Identity, r datadir.Founding) bool {
	return i.Founded && i.Founders == r.Peers && i.ClusterName == r.ClusterName
}

// joinAddrs returns the raft addresses at which there may be members of the cluster: those to join and, if they are
// given, too, the other founding members.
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
