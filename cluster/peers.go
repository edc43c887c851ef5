package cluster

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/cluster/internal/member"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/server/discovery"
	"github.com/semanode/sema/internal/server/raftport"
)

// An address can lead to the wrong process: containers swap IP addresses, DNS lags behind, and a node restarts with an
// empty disk. Every connection to a member therefore names the cluster and the member in its handshake, and any other
// process rejects it. Together, the two identify a disk. The cluster ID covers the incarnations of the initial members,
// and the name of a later member includes its own.
//
// Only discovery and sendJoin connect to any node at an address, each on its own connection. Others are pooled by member
// and address. A response from discovery that is meant to describe a member must pass checkIdentity.

// peerOf returns the peer for connections to a member.
func peerOf(s raft.Server) rpcclient.Peer {
	return rpcclient.Peer{Addr: string(s.Address), Member: string(s.ID)}
}

// dialPeer is an [rpcclient.PeerDialer].
func (n *Node) dialPeer(ctx context.Context, to rpcclient.Peer) (net.Conn, error) {
	return n.mux.Dial(ctx, raftport.GRPCStream, to.Addr, to.Member)
}

// recoveryTimeout is how long a request waits for a failed connection to recover, so that a node that has just
// come back is not reported as unreachable.
const recoveryTimeout = 100 * time.Millisecond

// peerConn returns the pooled connection to a member. If it has failed, peerConn waits briefly for it to recover.
func (n *Node) peerConn(ctx context.Context, to rpcclient.Peer) (*rpcclient.Conn, error) {
	conn, err := rpcclient.PeerConn(n.peers, to)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	rpcclient.AwaitRecovery(ctx, conn)
	return conn, nil
}

// prunePeers closes the connections to removed members and to the old addresses of moved ones, until ctx is done. It
// keeps the connection to the last leader, which the membership of a lagging node may lack.
func (n *Node) prunePeers(ctx context.Context) {
	var lastLeader rpcclient.Peer
	for {
		leader, leaderChanged := n.watcher.get()
		if leader.ID != "" {
			lastLeader = rpcclient.LeaderPeer(n.peers, leader)
		}
		keep := []rpcclient.Peer{lastLeader}
		for _, s := range n.otherMembers() {
			keep = append(keep, peerOf(s))
		}
		if err := rpcclient.Prune(n.peers, keep); err != nil {
			n.log.Warn("failed to close the connection to a former member", "error", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-leaderChanged:
		case <-n.members.changed:
		}
	}
}

// checkIdentity returns an error unless i describes a process with the member's disk. That process may still be
// bootstrapping or joining.
func (n *Node) checkIdentity(s raft.Server, i discovery.Identity) error {
	id := member.NodeID(s.ID)
	otherCluster := i.ClusterID != [16]byte{} && hex.EncodeToString(i.ClusterID[:]) != n.clusterID()
	switch {
	case otherCluster:
		return errors.New("its address now belongs to a node of another cluster")
	case i.ID != id:
		return fmt.Errorf("its address now belongs to node %s", i.ID)
	case i.Member != string(s.ID) && !n.isDiskOf(s.ID, i.Incarnation):
		return errors.New("the node at its address has another disk")
	}
	return nil
}

// isDiskOf reports whether the member with the given name bootstrapped or joined the cluster with this disk.
func (n *Node) isDiskOf(name raft.ServerID, disk member.Incarnation) bool {
	if initial, ok := n.record.get().Incarnations()[string(name)]; ok {
		return disk == initial
	}
	return disk.ServerID(member.NodeID(name)) == name
}
