package testcluster_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/testcluster"
)

// Each shard has a log in a fenced store, which must stay in order while the workers are paused, killed and cut off.
func TestSpreadWithFencedStore(t *testing.T) {
	testutil.Slow(t)
	shards := []string{"a", "b", "c", "d"}
	var tokens fence.Memory
	logs := map[string][]uint64{}
	opts := testcluster.SimulateOptions{TTL: 5 * time.Second, ClientsOnly: true}
	opts.Check = func() error {
		for shard, log := range logs {
			if !slices.IsSorted(log) {
				return fmt.Errorf("the log of %s is out of order: %v", shard, log)
			}
		}
		return nil
	}
	testcluster.Simulate(t, opts, func(ctx context.Context, r *testcluster.Replica) {
		work := func(ctx context.Context, shard string, lock *client.Lock) error {
			for ctx.Err() == nil {
				err := r.Do("append", func() error {
					if err := tokens.Advance(ctx, lock.Name(), lock.Token()); err != nil {
						return err
					}
					logs[shard] = append(logs[shard], lock.Token())
					return nil
				})
				if err != nil {
					return err
				}
				select {
				case <-ctx.Done():
				case <-time.After(time.Second):
				}
			}
			return nil
		}
		if err := r.Client.Spread(ctx, "feeds", shards, client.LockOptions{TTL: opts.TTL}, work); ctx.Err() == nil {
			t.Errorf("Spread returned %v on %s", err, r.ID)
		}
	})
	var grants int
	for _, shard := range shards {
		if len(logs[shard]) == 0 {
			t.Errorf("shard %s never had a worker", shard)
		}
		grants += len(slices.Compact(logs[shard]))
	}
	if grants <= len(shards) {
		t.Error("no shard has moved")
	}
}
