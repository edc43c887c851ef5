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

// maxUnaskedChecks is how many checks in a row may find that no node has asked a leader for its status. Then the
// leader finds out why. Each follower asks once a second, see askLeader, and the leader checks as often.
const maxUnaskedChecks = 3

// peerBackend serves the other nodes, and notes that they reach this one.
type peerBackend struct {
	backend
	askedForStatus *atomic.Bool
}

// Status implements [transport.Backend].
func (b peerBackend) Status(ctx context.Context, req transport.StatusRequest) (transport.ClusterStatus, error) {
	b.askedForStatus.Store(true)
	return b.backend.Status(ctx, req)
}

// watchReachability hands leadership over when no other node can connect to this one, such as behind a firewall that
// rejects all incoming connections. This node opens the connections for heartbeats and entries itself, so it would
// stay the leader for ever. But calls are passed on over connections that the others open, so it would serve nobody.
func (l *leader) watchReachability() {
	n := l.node
	n.askedForStatus.Store(false) // a question from before this node led says nothing about now
	look := time.NewTicker(commitProgressPeriod)
	defer look.Stop()
	for unreached := 0; ; {
		select {
		case <-look.C:
		case <-l.ctx.Done():
			return
		}
		if unreached++; n.askedForStatus.Swap(false) {
			unreached = 0
		}
		if unreached < maxUnaskedChecks || failpoint.On(failpoint.UnreachedLeader) {
			continue
		}
		unreached = 0
		if !n.canAskOthers(l.ctx) || n.askedForStatus.Load() {
			continue
		}
		n.log.Warn("no other node can connect to this leader, transferring leadership: check whether a firewall blocks its raft address")
		if _, err := n.handOver(l.ctx, ""); err != nil && l.ctx.Err() == nil {
			n.log.Warn("leadership transfer failed, will retry", "error", err)
		}
	}
}

// canAskOthers reports whether any other member answers this node. It asks them for the status of the whole cluster,
// for which they in turn try to reach this node.
func (n *Node) canAskOthers(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*peerStatusTimeout) // they wait for members that do not answer
	defer cancel()
	var answered atomic.Bool
	var wg sync.WaitGroup
	for _, s := range n.raft.GetConfiguration().Configuration().Servers {
		if s.ID == n.member() || s.Suffrage != raft.Voter {
			continue
		}
		wg.Go(func() {
			if peer, err := n.peers.Client(string(s.Address)); err == nil {
				if _, err := peer.Status(ctx, &semav1.StatusRequest{}); err == nil {
					answered.Store(true)
				}
			}
		})
	}
	wg.Wait()
	return answered.Load()
}
