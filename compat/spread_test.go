package compat_test

import (
	"context"
	"errors"
	"testing"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
)

// TestSpreadOnOlderNodes runs two workers of this version's Go client. The first has to notice the second, which needs
// further reads of the group.
func TestSpreadOnOlderNodes(t *testing.T) {
	t.Parallel()
	forMultiReleases(t, func(t *testing.T, r release) {
		c, err := client.New(client.Config{Endpoints: []string{startOpenNode(t, r)}})
		testutil.Must(t, err)
		defer c.Close()

		const workers = 2
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		results := make(chan error, workers)
		for range workers {
			working, started := context.WithCancel(ctx)
			work := func(ctx context.Context, _ string, _ *client.Lock) error {
				started()
				<-ctx.Done()
				return nil
			}
			go func() {
				defer started()
				results <- c.Spread(ctx, "feeds", []string{"eu", "us"}, client.LockOptions{}, work)
			}()
			testutil.Receive(t, "the worker to get a shard or to end", working.Done())
		}

		stop()
		for range workers {
			if err := testutil.Receive(t, "Spread to return", results); !errors.Is(err, context.Canceled) {
				t.Errorf("Spread returned %v", err)
			}
		}
	})
}
