package owncodec_test

import (
	"context"
	"testing"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
	_ "github.com/semanode/sema/internal/testutil/owncodec"
	"github.com/semanode/sema/testcluster"
)

// The nodes bootstrap through discovery, and the followers forward calls and query each other.
func TestClusterAndClientsIgnoreRegisteredCodec(t *testing.T) {
	testcluster.Run(t, testcluster.Options{}, func(t *testing.T, c *testcluster.Cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for _, id := range c.IDs() {
			cl := c.ClientOf(id)
			lock, err := cl.Lock(ctx, "job", client.LockOptions{TTL: time.Second})
			testutil.Must(t, err)
			time.Sleep(3 * time.Second) // virtual; the lock must be renewed
			testutil.Must(t, lock.Unlock(ctx))
			testutil.Must(t, cl.AwaitFree(ctx, "job"))

			status, err := cl.Status(ctx)
			testutil.Must(t, err)
			for _, n := range status.Nodes {
				if n.Err != "" {
					t.Errorf("%s cannot reach %s: %s", id, n.ID, n.Err)
				}
			}
		}
	})
}
