package testcluster_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/testcluster"
)

// Three replicas append to a log under a lock. Without the token check, a paused replica appends out of order, and the
// test fails.
func ExampleSimulate() {
	run(func(t *testing.T) { // the body of a test function
		var tokens fence.Memory
		var log []uint64
		opts := testcluster.SimulateOptions{TTL: 5 * time.Second, ClientsOnly: true}
		opts.Nodes = 1
		opts.Check = func() error {
			if !slices.IsSorted(log) {
				return fmt.Errorf("the log is out of order: %v", log)
			}
			return nil
		}
		testcluster.Simulate(t, opts, func(ctx context.Context, r *testcluster.Replica) {
			lock, err := r.Client.Lock(ctx, "log", client.LockOptions{TTL: opts.TTL})
			if err != nil {
				return // Simulate starts the program again
			}
			defer lock.Unlock(ctx)
			_ = r.Do("append", func() error {
				if err := tokens.Advance(ctx, lock.Name(), lock.Token()); err != nil {
					return err
				}
				log = append(log, lock.Token())
				return nil
			})
		})
	})
	// Output: PASS
}
