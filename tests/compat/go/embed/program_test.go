// Package program embeds a node. Change it only for an intended break in tests/compat/breaks.txt.
package program

import (
	"context"
	"math"
	"testing"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

// A node with the unchanged result of NewConfig starts, grants clock tokens, and restarts from its data.
func TestNewConfigStartsAndRestartsNode(t *testing.T) {
	testutil.Slow(t)
	dir := t.TempDir()
	self := cluster.Peer{ID: "n1", Addr: loopback.FreeAddr()}
	first := lockOnce(t, cluster.NewConfig(self.ID, dir, self))
	if first <= math.MaxUint32 {
		t.Errorf("the first token is %d, want a clock token", first)
	}
	second := lockOnce(t, cluster.NewConfig(self.ID, dir, self))
	if second <= first {
		t.Errorf("the token after a restart is %d, want more than %d", second, first)
	}
}

// lockOnce runs a node until it has granted and released one lock, and returns the token.
func lockOnce(t *testing.T, config cluster.Config) uint64 {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	node, err := cluster.Open(ctx, config)
	testutil.Must(t, err)
	defer node.Close()
	c := node.Client()
	defer c.Close()
	lock, err := c.Lock(ctx, "report", client.LockOptions{})
	testutil.Must(t, err)
	testutil.Must(t, lock.Unlock(ctx))
	return lock.Token()
}
