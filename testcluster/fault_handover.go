package testcluster

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// handoverFaults returns the faults that interfere with leadership transfers.
func handoverFaults() []Fault {
	return []Fault{{
		Name: "handover", About: "leadership is transferred repeatedly, to any node, while follower disks stall for seconds",
		On: OnCluster, Disables: DisablesNobody, MinFor: 10 * time.Second, MaxFor: 60 * time.Second, Applies: allHealthy,
		Inject: func(c *Cluster, _ string, chance *rand.Rand) Injury {
			ctx, cancel := context.WithCancel(context.Background())
			var wg sync.WaitGroup
			var done atomic.Int64
			own, disks := rand.New(rand.NewPCG(chance.Uint64(), 6)), rand.New(rand.NewPCG(chance.Uint64(), 7))
			ids := c.IDs()
			wg.Go(func() { c.stallFollowers(ctx, disks) })
			wg.Go(func() {
				for ctx.Err() == nil {
					if n := c.currentLeader(); n != nil {
						call, cancel := context.WithTimeout(ctx, 3*time.Second)
						if _, err := n.Client().TransferLeadership(call, ids[own.IntN(len(ids))]); err == nil {
							done.Add(1)
						}
						cancel()
					}
					pass(ctx, time.Duration(own.Int64N(int64(2*time.Second))))
				}
			})
			return Injury{
				Undo: func() error {
					cancel()
					wg.Wait()
					return c.ensureRunning(c.machines...)
				},
				Proof: countProof("transfers completed or unnecessary:", done.Load),
			}
		},
	}}
}

// stallFollowers stalls the disk of one follower at a time, too briefly to trigger its watchdog.
func (c *Cluster) stallFollowers(ctx context.Context, chance *rand.Rand) {
	for ctx.Err() == nil {
		if n := c.currentLeader(); n != nil {
			others := c.others(n.ID())
			m := c.machine(others[chance.IntN(len(others))])
			m.diskFaults.Add(1)
			m.disk.Stall()
			pass(ctx, time.Second+time.Duration(chance.Int64N(int64(8*time.Second))))
			m.disk.Unstall()
			m.diskFaults.Add(-1)
		}
		pass(ctx, time.Duration(chance.Int64N(int64(4*time.Second))))
	}
}

// pass waits for d, or until ctx is done.
func pass(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
