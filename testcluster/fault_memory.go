package testcluster

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/wakeup"
)

// tinyMemoryLimit is a memory limit that leaves no capacity for new locks. A limit of 0 would mean
// unknown.
const tinyMemoryLimit = 1000

// fullFaults returns the faults that exhaust the cluster's memory.
func fullFaults() []Fault {
	return []Fault{{
		Name: "full", About: "a node has too little memory to grant new locks; existing locks can still be renewed and released",
		Disables: DisablesEveryone, MinFor: 3 * time.Second, MaxFor: 40 * time.Second, Applies: leavesMajority,
		Inject: func(c *Cluster, on string, _ *rand.Rand) Injury {
			m := c.machine(on)
			m.memory.Store(tinyMemoryLimit)
			var refused atomic.Int64
			stop := background(func(ctx context.Context) { c.countFullRejections(ctx, &refused) })
			return Injury{
				Undo: undoWith(func() {
					stop()
					m.memory.Store(0)
					c.awaitCapacity()
				}),
				Proof: countProof("rejected for lack of memory:", refused.Load),
			}
		},
	}}
}

// countFullRejections acquires a free lock every second until ctx is done, and counts the rejections for lack of
// memory.
func (c *Cluster) countFullRejections(ctx context.Context, refused *atomic.Int64) {
	for ctx.Err() == nil {
		if c.isFull(ctx) {
			refused.Add(1)
		}
		wakeup.Sleep(ctx, time.Second)
	}
}

// awaitCapacity waits until the leader, if there is one, has noticed that memory is available again. It
// polls the members' capacity once per second.
func (c *Cluster) awaitCapacity() {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	for c.isFull(ctx) {
		wakeup.Sleep(ctx, 100*time.Millisecond)
	}
}

// isFull reports whether the leader rejects an acquire for lack of memory.
func (c *Cluster) isFull(ctx context.Context) bool {
	n := c.currentLeader()
	if n == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	_, err := n.Client().Acquire(ctx, "one more", "full", sema.MinTimeout)
	return errors.Is(err, sema.ErrFull)
}
