// Package program uses Spread and Detach. Change it only for an intended break in tests/compat/breaks.txt.
package program

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

func TestSpreadMovesShardToNewWorker(t *testing.T) {
	testutil.Slow(t)
	addr := startNode(t)
	observer := connect(t, addr)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()

	results := make(chan error, 2)
	// startWorker returns the first shard that the worker receives.
	startWorker := func(owner string) string {
		c := connect(t, addr)
		started := make(chan string, 1)
		work := func(ctx context.Context, shard string, _ *client.Lock) error {
			select {
			case started <- shard:
			default:
			}
			<-ctx.Done()
			return nil
		}
		go func() {
			results <- c.Spread(ctx, "feeds", []string{"eu", "us"}, client.LockOptions{Owner: owner}, work)
		}()
		return testutil.Receive(t, owner+" to get a shard", started)
	}

	startWorker("alice")
	shardLock := "feeds/shards/" + startWorker("bob")
	if owner := ownerOf(t, observer, shardLock); owner != "bob" {
		t.Errorf("%s has the owner %q, want bob", shardLock, owner)
	}

	stop()
	for range cap(results) {
		if err := testutil.Receive(t, "Spread to return", results); !errors.Is(err, context.Canceled) {
			t.Errorf("Spread returned %v, want context.Canceled", err)
		}
	}
	if owner := ownerOf(t, observer, shardLock); owner != "" {
		t.Errorf("%s still holds %s after Spread has returned", owner, shardLock)
	}
}

func TestDetachedLockOutlivesClient(t *testing.T) {
	testutil.Slow(t)
	ctx := t.Context()
	addr := startNode(t)
	checkout := connect(t, addr)
	options := client.LockOptions{Owner: "checkout", TTL: time.Hour, Wait: testutil.Timeout}
	lock, err := checkout.Lock(ctx, "cart", options)
	testutil.Must(t, err)
	testutil.Must(t, lock.Detach(ctx))
	testutil.Must(t, checkout.Close())

	job := connect(t, addr)
	if owner := ownerOf(t, job, "cart"); owner != "checkout" {
		t.Errorf("the detached lock has the owner %q, want checkout", owner)
	}
	_, err = job.ReleaseToken(ctx, "cart", lock.Token())
	testutil.Must(t, err)
	if owner := ownerOf(t, job, "cart"); owner != "" {
		t.Errorf("%s still holds the lock after ReleaseToken", owner)
	}
}

// ownerOf returns the owner of an exclusive lock, or "" if it is free.
func ownerOf(t *testing.T, c *client.Client, name string) string {
	t.Helper()
	state, err := c.Get(t.Context(), name)
	if errors.Is(err, sema.ErrNotFound) {
		return ""
	}
	testutil.Must(t, err)
	return state.Owner
}

// startNode starts a single-node cluster and returns its client address.
func startNode(t *testing.T) string {
	t.Helper()
	self := cluster.Peer{ID: "n1", Addr: loopback.FreeAddr()}
	config := cluster.NewConfig(self.ID, t.TempDir(), self)
	config.GRPCAddr = loopback.FreeAddr()
	node, err := cluster.Open(t.Context(), config)
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, node.Close()) })
	return node.GRPCAddr()
}

func connect(t *testing.T, addr string) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{Endpoints: []string{addr}})
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, c.Close()) })
	return c
}
