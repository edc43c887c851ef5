package testcluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/testkit/memnet"
	"github.com/semanode/sema/internal/wire"
)

const faultTwoLeaders = "two-leaders"

// twoLeaderFaults returns the fault in which two nodes lead at once. A partition alone almost never causes that, because
// the leader steps down before its successor is elected.
func twoLeaderFaults() []Fault {
	return []Fault{{
		Name: faultTwoLeaders, About: "followers take over in turn and grant a lock, which is then read at the cut-off old leader",
		On: OnCluster, Disables: DisablesEveryone, MinFor: 10 * time.Second, MaxFor: 20 * time.Second, Applies: replicated,
		Inject: func(c *Cluster, _ string, chance *rand.Rand) Injury {
			return repeatStep("reads at deposed leaders:", chance, c.deposeLeaderOnce)
		},
	}}
}

// deposeLeaderOnce pauses, cuts off the leader, and makes a random follower take over. It has an effect only if the
// follower grants a lock before the old leader steps down. Only the pause ends with ctx, so that no lock is left behind.
func (c *Cluster) deposeLeaderOnce(ctx context.Context, chance *rand.Rand) (read bool, _ error) {
	wakeup.Sleep(ctx, time.Second)
	old := c.currentLeader()
	if old == nil || ctx.Err() != nil || !allHealthy(c, "") {
		return false, nil
	}
	follower := c.machine(pick(chance, c.others(old.ID())))
	successor := follower.running()
	if successor == nil {
		return false, nil
	}
	name := fmt.Sprintf("two-leaders/%d", chance.Uint64())
	lateResponses := chance.IntN(2) == 0

	reconnect := c.cutOffLeader(old.ID(), lateResponses)
	defer reconnect()
	if follower.raftFaults.StartElection() != nil {
		return false, nil
	}
	return c.readAtDeposedLeader(old, successor, name)
}

// cutOffLeader blocks the messages from a leader to the other nodes, while its lease is still fresh. With lateResponses,
// it instead leaves the responses to its last heartbeats in transit, which must not confirm a later read.
func (c *Cluster) cutOffLeader(id string, lateResponses bool) (reconnect func()) {
	inbound := &memnet.Rule{Block: true, Match: func(from, to string) bool { return to == id && c.isNode(from) }}
	outbound := &memnet.Rule{Block: true, Match: func(from, to string) bool { return from == id && c.isNode(to) }}
	if lateResponses {
		inbound.Block = false
		inbound.Delay = c.opts.ElectionTimeout / 2
	}
	liftInbound := c.net.Impose(inbound)
	time.Sleep(inbound.Delay / 2)
	liftOutbound := c.net.Impose(outbound)
	return func() {
		liftOutbound()
		liftInbound()
		time.Sleep(inbound.Delay) // the fault lasts until the delayed responses, which hold up later ones, have arrived
	}
}

// readAtDeposedLeader acquires a lock at the successor as soon as it leads, and reads that lock at the old leader. It
// returns a violation if the old leader reports the lock as free.
func (c *Cluster) readAtDeposedLeader(old, successor *cluster.Node, name string) (read bool, _ error) {
	ctx, cancel := context.WithTimeout(context.Background(), c.opts.ElectionTimeout)
	defer cancel()
	for !successor.IsLeader() {
		if !wakeup.Sleep(ctx, time.Millisecond) {
			return false, nil
		}
	}
	ttl := max(4*c.opts.ElectionTimeout, sema.MinTimeout)
	grant, err := successor.Backend().Acquire(ctx, wire.AcquireRequest{Name: name, Owner: "successor", Timeout: ttl})
	if err != nil || grant.Status != sema.Acquired {
		return false, nil
	}
	defer c.releaseAt(successor, grant)
	if !old.IsLeader() {
		return false, nil
	}
	_, err = old.Backend().Get(ctx, sema.GetRequest{Name: name})
	if errors.Is(err, sema.ErrNotFound) {
		text := fmt.Sprintf("%s reported %q as free after %s had granted it", old.ID(), name, successor.ID())
		return true, &violationError{verdict: "linearizable", text: text}
	}
	return true, nil
}

// releaseAt releases a lock of a fault, so that it does not count toward the cluster's quotas.
func (c *Cluster) releaseAt(leader *cluster.Node, grant sema.Info) {
	ctx, cancel := context.WithTimeout(context.Background(), c.opts.ElectionTimeout)
	defer cancel()
	_, _ = leader.Backend().Release(ctx, wire.ReleaseRequest{Name: grant.Name, Token: grant.Token}) // otherwise it expires
}
