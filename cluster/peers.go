package cluster

import (
	"context"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/server/raftport"
)

// An address can lead to the wrong process: containers swap IP addresses, DNS lags behind, and a node restarts with an
// empty disk. Every connection to a member therefore names the cluster and the member in its handshake, and any other
// process rejects it. Together, the two identify a disk. The cluster ID covers the incarnations of the initial members,
// and the name of a later member includes its own.
//
// Only discovery and sendJoin connect to any node at an address, each on its own connection. Others are pooled by member
// and address. A response from discovery that is meant to describe a member must pass [identityClient.verify].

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
func peerConn(ctx context.Context, peers *rpcclient.Peers, to rpcclient.Peer) (*rpcclient.Conn, error) {
	conn, err := rpcclient.PeerConn(peers, to)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	rpcclient.AwaitRecovery(ctx, conn)
	return conn, nil
}
