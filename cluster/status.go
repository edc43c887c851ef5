package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster/internal/member"
	"github.com/semanode/sema/cluster/internal/metrics"
	"github.com/semanode/sema/transport"
	"github.com/semanode/sema/transport/semav1"
)

// peerStatusTimeout is how long a status request waits for an unresponsive node.
const peerStatusTimeout = time.Second

// Leader returns the current leader as seen by this node. It returns the zero value if there is
// none, or if this node has just been elected and is not serving as leader yet.
func (n *Node) Leader() sema.Leader {
	term := n.raft.CurrentTerm() // read first: if both change in between, the watcher is woken and calls Leader again
	addr, id := n.raft.KnownLeader()
	switch {
	case id == "":
		return sema.Leader{}
	case id == n.serverID() && !n.IsLeader(): // elected, but not serving yet
		return sema.Leader{}
	case id == n.serverID():
		return sema.Leader{ID: n.cfg.ID, RaftAddr: string(addr), GRPCAddr: n.GRPCAddr(), Term: term}
	}
	return sema.Leader{ID: member.NodeID(id), RaftAddr: string(addr), GRPCAddr: n.clientAddrs.get(member.NodeID(id)), Term: term}
}

// IsLeader reports whether this node is serving as the Raft leader.
//
// Do not use it to guard work that only one process may do. After a pause or a partition, it can return
// true although another node has been elected, and it provides no fencing token. Use
// [github.com/semanode/sema/client.Client.Campaign] instead.
func (n *Node) IsLeader() bool { return n.leader.Load() != nil }

// Status implements [transport.Backend]. It queries all other nodes concurrently, and waits for at most
// one second.
func (b backend) Status(ctx context.Context, req transport.StatusRequest) (transport.ClusterStatus, error) {
	st := transport.ClusterStatus{ClusterID: b.clusterID(), Nodes: []transport.NodeStatus{b.nodeStatus()}}
	if req.NodeOnly {
		st.Access = b.memberAccess()
		return st, nil
	}
	ctx, cancel := context.WithTimeout(ctx, peerStatusTimeout)
	defer cancel()
	var mu sync.Mutex // guards st.Nodes
	var wg sync.WaitGroup
	servers := b.latestMembership().Servers
	st.Nodes[0].Voter = slices.ContainsFunc(servers, func(s raft.Server) bool { return s.ID == b.serverID() && s.Suffrage == raft.Voter })
	for _, server := range servers {
		if server.ID == b.serverID() {
			continue
		}
		wg.Go(func() {
			peer := b.peerStatus(ctx, server)
			peer.Voter = server.Suffrage == raft.Voter
			mu.Lock()
			defer mu.Unlock()
			st.Nodes = append(st.Nodes, peer)
		})
	}
	wg.Wait()
	slices.SortFunc(st.Nodes, func(a, b transport.NodeStatus) int { return strings.Compare(a.ID, b.ID) })
	return st, nil
}

func (b backend) nodeStatus() transport.NodeStatus {
	level := 0
	if b.Leader().ID != "" { // until then, a restarted node has not applied its log
		level = b.machine.Level()
	}
	return transport.NodeStatus{
		ID:           b.cfg.ID,
		RaftAddr:     string(b.trans.LocalAddr()),
		GRPCAddr:     b.GRPCAddr(),
		Leader:       b.IsLeader(),
		State:        strings.ToLower(b.raft.State().String()),
		Term:         b.raft.CurrentTerm(),
		CommitIndex:  b.raft.CommitIndex(),
		AppliedIndex: b.raft.AppliedIndex(),
		Room:         b.ownCapacity(),
		Access:       b.ownAccess(),
		Version:      cmp.Or(b.cfg.Version, moduleVersion()),
		Level:        level,
		MaxLevel:     b.ownLevel(),
		Warnings:     strings.Join(slices.Concat(b.warnings(), b.memberWarnings()), "\n"),
	}
}

var moduleVersion = sync.OnceValue(metrics.BuildVersion)

// recoveryTimeout is how long a status request waits for a failed connection to recover, so that a node that has just
// come back is not reported as unreachable.
const recoveryTimeout = 100 * time.Millisecond

// peerStatus requests the status of another node. If the request fails, the state is "unreachable".
func (n *Node) peerStatus(ctx context.Context, server raft.Server) transport.NodeStatus {
	id := member.NodeID(server.ID)
	st, _, err := n.fetchStatus(ctx, string(server.Address))
	if err != nil && n.clusterID() == "" { // only discovery can connect yet, so it has the cause
		_, cause := n.fetchIdentity(ctx, string(server.Address))
		err = cmp.Or(cause, err)
	}
	if err == nil && st.ID != id {
		err = fmt.Errorf("its address now belongs to node %s", st.ID)
	}
	if err != nil {
		return transport.NodeStatus{ID: id, RaftAddr: string(server.Address),
			GRPCAddr: n.clientAddrs.get(id), State: "unreachable", Err: err.Error()}
	}
	n.recordClientAddr(st.ID, st.GRPCAddr)
	if st.MaxLevel == 0 { // older versions report it only through discovery
		if i, err := n.fetchIdentity(ctx, string(server.Address)); err == nil && i.ID == id {
			st.MaxLevel = max(1, i.Level)
		}
	}
	return st
}

// fetchStatus requests the status of the node at a Raft address, and its view of each member's access control mode.
func (n *Node) fetchStatus(ctx context.Context, raftAddr string) (node transport.NodeStatus, access map[string]string, err error) {
	peer, err := n.peers.Client(raftAddr)
	if err != nil {
		return node, nil, err
	}
	recovering, cancel := context.WithTimeout(ctx, recoveryTimeout)
	n.peers.AwaitRecovery(recovering, raftAddr)
	cancel()
	m, err := peer.Status(ctx, &semav1.StatusRequest{NodeOnly: true})
	if err != nil {
		return node, nil, errors.New(status.Convert(err).Message()) // without gRPC's prefix, because it is shown in a table column
	}
	st := transport.StatusFromWire(m)
	if len(st.Nodes) != 1 {
		return node, nil, fmt.Errorf("invalid response from the node at %s: it describes %d nodes, want 1", raftAddr, len(st.Nodes))
	}
	return st.Nodes[0], st.Access, nil
}

// recordClientAddr stores a member's client address. It wakes the watcher, whose copy of the leader includes that address.
func (n *Node) recordClientAddr(id, addr string) {
	if n.clientAddrs.get(id) != addr {
		n.clientAddrs.set(id, addr)
		n.watcher.wake()
	}
}

// addressBook caches the client addresses of other nodes, because the log has only Raft addresses. Its
// size is bounded by the membership.
type addressBook struct {
	mu   sync.Mutex
	grpc map[string]string // by node ID
}

func (a *addressBook) get(id string) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.grpc[id]
}

func (a *addressBook) set(id, grpcAddr string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.grpc == nil {
		a.grpc = map[string]string{}
	}
	a.grpc[id] = grpcAddr
}
