package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster/internal/consensus"
	"github.com/semanode/sema/cluster/internal/member"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/server/raftport"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// peerStatusTimeout is how long a status request waits for an unresponsive node.
const peerStatusTimeout = time.Second

// statusClient requests the status of other members.
type statusClient struct {
	peers       *rpcclient.Peers
	identities  *identityClient
	record      *bootstrapRecord
	store       *consensus.Store // probed if a member reports a stalled disk
	clientAddrs *byNodeID
	watcher     *leaderWatcher // woken if a client address changes
}

// fetch requests the status of a member, and its view of each member's access control mode.
func (c *statusClient) fetch(ctx context.Context, peer rpcclient.Peer) (node sema.NodeStatus, access map[string]string, err error) {
	conn, err := peerConn(ctx, c.peers, peer)
	if err != nil {
		return node, nil, err
	}
	m, err := semav1.NewSemaClient(conn).Status(ctx, &semav1.StatusRequest{NodeOnly: true})
	if err != nil {
		return node, nil, errors.New(status.Convert(err).Message()) // without gRPC's prefix, because it is shown in a table column
	}
	st := wire.StatusFromWire(m)
	if len(st.Nodes) != 1 {
		return node, nil, fmt.Errorf("invalid response from the node at %s: it describes %d nodes, want 1", peer.Addr, len(st.Nodes))
	}
	c.probeDiskIfStalled(st.Nodes[0])
	return st.Nodes[0], st.Access, nil
}

// ofMember requests the status of another member. If the request fails, the state is "unreachable".
func (c *statusClient) ofMember(ctx context.Context, server raft.Server) sema.NodeStatus {
	id := member.NodeID(server.ID)
	st, _, err := c.fetch(ctx, peerOf(server))
	if err != nil {
		return sema.NodeStatus{ID: id, RaftAddr: string(server.Address),
			GRPCAddr: c.clientAddrs.get(id), State: "unreachable", Err: c.explainUnreachable(ctx, server, err).Error()}
	}
	c.recordClientAddr(st.ID, st.GRPCAddr)
	return st
}

// explainUnreachable returns a more precise cause than err, if discovery can provide one.
func (c *statusClient) explainUnreachable(ctx context.Context, server raft.Server, err error) error {
	if c.record.clusterID() == "" { // only discovery can connect yet
		_, cause := c.identities.fetch(ctx, string(server.Address))
		return cmp.Or(cause, err)
	}
	if !strings.Contains(err.Error(), raftport.ErrOtherNode.Error()) { // gRPC keeps only the text of a dial error
		return err
	}
	i, unidentified := c.identities.fetch(ctx, string(server.Address))
	if unidentified != nil {
		return err
	}
	return cmp.Or(c.identities.verify(server, i), err)
}

// recordClientAddr stores a member's client address. It wakes the watcher, whose copy of the leader includes that address.
func (c *statusClient) recordClientAddr(id, addr string) {
	if c.clientAddrs.get(id) != addr {
		c.clientAddrs.set(id, addr)
		c.watcher.wake()
	}
}

// probeDiskIfStalled tests this node's disk if that of a peer is stalled. In an idle cluster, this node would otherwise
// not notice that the stall affects it too, and the peer would count it as working and shut down. The leader and its
// followers poll each other's status.
func (c *statusClient) probeDiskIfStalled(peer sema.NodeStatus) {
	if reportsDiskStall(peer) {
		c.store.RequestProbe()
	}
}
