// Package program throttles and pauses a name. Change it only for an intended break in tests/compat/breaks.txt.
package program

import (
	"errors"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

func TestOperatorThrottlesAndPauses(t *testing.T) {
	testutil.Slow(t)
	ctx := t.Context()
	c := connect(t)
	options := client.LockOptions{Permits: 3}
	expectRefusal := func() {
		t.Helper()
		if _, err := c.TryLock(ctx, "exports", options); !errors.Is(err, sema.ErrHeld) {
			t.Fatalf("TryLock returned %v, want ErrHeld", err)
		}
	}

	_, err := c.SetLimit(ctx, "exports", "alice", 1)
	testutil.Must(t, err)
	first, err := c.Lock(ctx, "exports", options)
	testutil.Must(t, err)
	expectRefusal()

	change, err := c.SetLimit(ctx, "exports", "bob", 0)
	testutil.Must(t, err)
	if change.Previous == nil || change.Previous.Permits != 1 || change.Holding != 1 {
		t.Errorf("the pause returned %+v, want the previous limit and one holder", change)
	}
	testutil.Must(t, first.Unlock(ctx))
	expectRefusal()
	limits, err := c.Limits(ctx, "exp")
	if err != nil || len(limits) != 1 || limits[0].Owner != "bob" {
		t.Errorf("Limits returned %v, %v; want the pause of bob", limits, err)
	}

	_, err = c.ClearLimit(ctx, "exports")
	testutil.Must(t, err)
	second, err := c.TryLock(ctx, "exports", options)
	testutil.Must(t, err)
	testutil.Must(t, second.Unlock(ctx))
}

// connect starts a node, and returns a client of it.
func connect(t *testing.T) *client.Client {
	t.Helper()
	self := cluster.Peer{ID: "n1", Addr: loopback.FreeAddr()}
	config := cluster.NewConfig(self.ID, t.TempDir(), self)
	config.GRPCAddr = loopback.FreeAddr()
	node, err := cluster.Open(t.Context(), config)
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, node.Close()) })
	c, err := client.New(client.Config{Endpoints: []string{node.GRPCAddr()}})
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, c.Close()) })
	return c
}
