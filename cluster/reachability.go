package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/failpoint"
	"github.com/semanode/sema/transport"
	"github.com/semanode/sema/transport/semav1"
)

// maxUnpolledChecks is the number of consecutive checks without a poll from any follower after which a
// leader investigates. Followers poll once per second (see pollLeader), and the leader checks as often.
const maxUnpolledChecks = 3

// peerBackend serves other nodes, and records that they can reach this one.
type peerBackend struct {
	backend
	polledByPeer *atomic.Bool
}

// Status implements [transport.Backend].
func (b peerBackend) Status(ctx context.Context, req transport.StatusRequest) (transport.ClusterStatus, error) {
	b.polledByPeer.Store(true)
	return b.backend.Status(ctx, req)
}

// watchReachability transfers leadership if no other node can connect to this one, for example because
// a firewall rejects all incoming connections. The leader opens the connections for heartbeats and
// entries itself, so it would stay the leader indefinitely. But followers open the connections for
// forwarded calls, so it could not serve their clients.
func (n *Node) watchReachability(ctx context.Context) {
	n.polledByPeer.Store(false) // polls from before this term are irrelevant
	ticker := time.NewTicker(commitProgressPeriod)
	defer ticker.Stop()
	for unreached := 0; ; {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		if unreached++; n.polledByPeer.Swap(false) {
			unreached = 0
		}
		if unreached < maxUnpolledChecks || failpoint.On(failpoint.UnreachedLeader) {
			continue
		}
		unreached = 0
		if !n.canReachVoters(ctx) || n.polledByPeer.Load() {
			continue
		}
		n.log.Warn("no other node can connect to this leader, transferring leadership: check whether a firewall blocks its raft address")
		if _, err := n.handOver(ctx, ""); err != nil && ctx.Err() == nil {
			n.log.Warn("leadership transfer failed, will retry", "error", err)
		}
	}
}

// canReachVoters reports whether any other voter responds. It requests the status of the whole cluster,
// which makes each voter try to connect to this node.
func (n *Node) canReachVoters(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*peerStatusTimeout) // the voters wait for unresponsive members
	defer cancel()
	var responded atomic.Bool
	var wg sync.WaitGroup
	for _, s := range n.raft.GetConfiguration().Configuration().Servers {
		if s.ID == n.serverID() || s.Suffrage != raft.Voter {
			continue
		}
		wg.Go(func() {
			if peer, err := n.peers.Client(string(s.Address)); err == nil {
				if _, err := peer.Status(ctx, &semav1.StatusRequest{}); err == nil {
					responded.Store(true)
				}
			}
		})
	}
	wg.Wait()
	return responded.Load()
}
