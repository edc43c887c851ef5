package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster/internal/member"
	"github.com/semanode/sema/internal/lib/wakeup"
)

// The first node of a cluster that grew from one node may have no other address in its configuration. If it loses its
// disk, only a connection from the other members can keep it from running a second cluster.

// ErrFoundedAgain is returned by [Node.Err] when the node stopped because it bootstrapped its own
// cluster while another cluster lists it as a member.
var ErrFoundedAgain = fmt.Errorf("%w: another cluster lists this node as a member, but this node bootstrapped its own "+
	"single-node cluster. If its disk was lost, remove it from the other cluster (semanode remove), "+
	"empty its data directory, and start it with --join (Config.Join) and without --peers (Config.Peers). "+
	"Otherwise the other cluster is dialing the address of a former member: "+
	"keep the data directory and give this node another address (--raft-addr or Config.RaftAddr)", sema.ErrMembership)

// claimedByOtherCluster is called when a node of another cluster lists this node as a member. If this
// node is alone in its cluster, it probably belonged to the other one before it lost its disk. It then
// shuts down, so that it does not grant locks that are held there. A cluster that was restored from a
// backup replaces the other one on purpose, however, so in that case the caller is a leftover and is
// merely rejected.
func (n *Node) claimedByOtherCluster() {
	if n.record.get().Restored != "" {
		n.claimedOnce.Do(func() {
			n.log.Warn("rejected a node of another cluster that lists this node as a member: " +
				"if it is left over from before the restore, stop it and remove its data directory")
		})
		return
	}
	if _, members := n.members.get(); len(members) == 1 {
		_ = n.store.Set(claimedKey, []byte{1}) // a failure stops the node too
		n.fail(ErrFoundedAgain)
	}
}

// claimedKey is stored with the votes once the node has stopped with [ErrFoundedAgain]. That is no reason for a
// quarantine, because the node may have valid locks and only need another address.
var claimedKey = []byte("SemaClaimed")

// listenIfClaimedBefore gives the other cluster time to stop this node again, so that it does not grant locks briefly at
// each restart.
func (n *Node) listenIfClaimedBefore(ctx context.Context) {
	if _, err := n.store.Get(claimedKey); err == nil && len(n.membership.others()) == 0 {
		wakeup.Sleep(ctx, n.listenTime())
	}
}

// listenTime is how long a leader may take to reach a node that starts. It pauses for less than an election timeout
// between heartbeats, but its previous dial may have to time out first.
func (n *Node) listenTime() time.Duration {
	return n.cfg.ElectionTimeout + min(3*n.cfg.ElectionTimeout, 4*time.Second)
}

// noteDialed is called when a node dials a member at this node's address before this node has a cluster.
func (n *Node) noteDialed(name string) {
	if member.NodeID(raft.ServerID(name)) == n.cfg.ID {
		wakeup.Signal(n.dialed)
	}
}

// listenBeforeBootstrap implements [Config.ListenBeforeBootstrap], and reports whether the node may continue.
func (n *Node) listenBeforeBootstrap(ctx context.Context) bool {
	r := n.record.get()
	if !n.cfg.ListenBeforeBootstrap || r.Joined || r.Restored != "" || len(n.membership.others()) > 0 {
		return true
	}
	n.log.Info("listening for an existing cluster before bootstrapping", "for", n.listenTime().String())
	select {
	case <-time.After(n.listenTime()):
		return true
	case <-n.dialed:
		n.quarantine(fmt.Errorf("another cluster lists this node as a member, so the node has probably lost its disk: "+
			"run semanode remove %s there, then start it with an empty data directory and "+
			"--join (Config.Join) instead of --peers (Config.Peers). "+
			"To bootstrap a separate cluster, use an empty data directory and another address", r.NodeID))
	case <-ctx.Done():
	}
	return false
}
