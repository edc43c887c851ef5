// Package program runs the work of an elected leader. Change it only for an intended break in tests/compat/breaks.txt.
package program

import (
	"context"
	"errors"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

func TestLeaderKeepsItsLockUntilItsWorkReturns(t *testing.T) {
	testutil.Slow(t)
	self := cluster.Peer{ID: "n1", Addr: loopback.FreeAddr()}
	node, err := cluster.Open(t.Context(), cluster.NewConfig(self.ID, t.TempDir(), self))
	testutil.Must(t, err)
	defer node.Close()
	c := node.Client()

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	terms := 0
	err = c.Lead(ctx, "scheduler", client.LockOptions{Owner: "alice"}, func(ctx context.Context, _ *client.Lock) error {
		terms++
		stop()
		<-ctx.Done()
		if info, err := c.Get(t.Context(), "scheduler"); err != nil || info.Owner != "alice" {
			t.Errorf("during the last checkpoint, Get returned %v, %v; want the leader", info, err)
		}
		return nil
	})
	if !errors.Is(err, context.Canceled) || terms != 1 {
		t.Errorf("Lead returned %v after %d terms, want the cause of its context after one", err, terms)
	}
	if info, err := c.Get(t.Context(), "scheduler"); !errors.Is(err, sema.ErrNotFound) {
		t.Errorf("after Lead, Get returned %v, %v; want a free lock", info, err)
	}
}
