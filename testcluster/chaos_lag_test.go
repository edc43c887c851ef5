package testcluster

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/testkit/memnet"
)

// UnevenLogs is an [Options.Tune] that makes n3 compact its log as soon as it can. The other nodes keep enough entries
// to send a lagging follower extended requests instead of a snapshot.
func UnevenLogs(cfg *cluster.Config) {
	if cfg.ID != "n3" {
		cfg.TrailingLogs = 10_000
		return
	}
	cfg.TrailingLogs = 16
	cfg.SnapshotThreshold = 32
	cfg.SnapshotInterval = time.Second
}

// LagFault returns a fault that makes a node fall behind repeatedly, and interrupts its catch-up. It is not among
// [Faults], where it would change the schedule of every seed.
func LagFault() Fault {
	return Fault{
		Name: "lag", About: "one node's messages to the other nodes are slow, and are often lost while the leader writes",
		MinFor: 30 * time.Second, MaxFor: 90 * time.Second,
		Applies: leavesMajority,
		Inject:  injectLag,
	}
}

func injectLag(c *Cluster, on string, chance *rand.Rand) Injury {
	outbound := func(from, to string) bool { return from == on && c.isNode(to) }
	eitherWay := func(from, to string) bool { return outbound(from, to) || outbound(to, from) }
	block := &memnet.Rule{Block: true, Match: outbound}
	chance = rand.New(rand.NewPCG(chance.Uint64(), 0)) // the caller continues to use its own
	upTo := func(limit time.Duration) time.Duration { return time.Duration(chance.Int64N(int64(limit))) }
	stop := background(func(ctx context.Context) {
		liftDelay := c.net.Impose(&memnet.Rule{Delay: 50 * time.Millisecond, Match: outbound})
		defer liftDelay()
		for wakeup.Sleep(ctx, upTo(1500*time.Millisecond)) {
			liftBlock := c.net.Impose(block)
			writeBacklog(ctx, c, on)
			wakeup.Sleep(ctx, upTo(time.Second)) // the node may compact entries that it could not acknowledge
			c.net.ResetDialled(eitherWay)        // discards the blocked responses
			liftBlock()
		}
	})
	return Injury{Undo: undoWith(stop), Proof: countProof("blocked packets:", block.Hits.Load)}
}

// writeBacklog makes the leader write more entries than fit in two normal requests, because the first request after a
// failure is never extended. It stops at the first error, which any fault may cause.
func writeBacklog(ctx context.Context, c *Cluster, lagging string) {
	leader := c.currentLeader()
	if leader == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*c.opts.ElectionTimeout)
	defer cancel()
	name := "backlog of " + lagging
	for entries := 0; entries <= 2*normalRequest; entries += 2 {
		if _, err := leader.Acquire(ctx, name, "lag", time.Second); err != nil {
			return
		}
		if err := leader.Release(ctx, name); err != nil {
			return
		}
	}
}
