//go:build !race

// The race detector randomizes scheduling, so callers would not return together.

package cluster_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/testcluster"
)

func lastIndex(c *testcluster.Cluster) uint64 { return c.Leader().LastIndex() }

// Under steady load, an entry contains the commands of nearly all callers instead of half of them.
func TestCallersShareEntries(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	testcluster.Run(t, testcluster.Options{}, func(t *testing.T, c *testcluster.Cluster) {
		const callers, rounds = 64, 100
		cl := c.Client()
		before := lastIndex(c)
		done := make(chan error, callers)
		for i := range callers {
			go func() { done <- cycles(t.Context(), cl, fmt.Sprint(i), rounds) }()
		}
		for range callers {
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}
		n := lastIndex(c) - before
		t.Logf("%d commands in %d entries", 2*callers*rounds, n)
		if n > rounds*43/10 { // It exceeds 4.6 entries per round if the proposer does not wait for returning callers.
			t.Errorf("%d commands took %d entries", 2*callers*rounds, n)
		}
	})
}

func cycles(ctx context.Context, cl *testcluster.Client, name string, n int) error {
	for range n {
		info, err := cl.Acquire(ctx, name, "w", time.Minute)
		if err == nil {
			_, err = cl.ReleaseToken(ctx, name, info.Token)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
