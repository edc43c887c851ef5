package testcluster_test

import (
	"errors"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/testcluster"
)

// stallDisk stalls a node's disk until undo is called or the test ends.
func stallDisk(t *testing.T, c *testcluster.Cluster, id string) (undo func() error) {
	t.Helper()
	f, err := testcluster.FaultNamed("disk-stalled")
	if err != nil {
		t.Fatal(err)
	}
	return c.Inject(f, id).Undo
}

// Leadership is never transferred to a node with a stalled disk, however often that is requested, and
// the leader keeps serving.
func TestNoTransferToNodeWithStalledDisk(t *testing.T) {
	testutil.Slow(t)
	withThreeNodes(t, func(t *testing.T, c *testcluster.Cluster) {
		leader := c.Leader().ID()
		stalled := others(c, leader)[0]
		operator := c.ClientOf(leader)
		cl := c.ClientOf(leader)
		expectService(t, cl.Client)
		undo := stallDisk(t, c, stalled)
		before := make(chan struct{})
		go func() {
			defer close(before)
			for range 3 {
				ctx, cancel := within(5 * time.Second)
				if now, err := operator.TransferLeadership(ctx, stalled); !errors.Is(err, sema.ErrMembership) {
					t.Errorf("transfer to %s, whose disk is stalled: got %q, %v; want sema.ErrMembership", stalled, now, err)
				}
				cancel()
			}
		}()
		for over := false; !over; {
			began := time.Now()
			expectService(t, cl.Client)
			if took := time.Since(began); took > time.Second {
				t.Errorf("a request took %v, want at most 1s", took)
			}
			select {
			case <-before:
				over = true
			case <-time.After(50 * time.Millisecond):
			}
		}
		if err := undo(); err != nil {
			t.Error(err)
		}
		if now := c.Leader().ID(); now != leader {
			t.Errorf("the leader is %s, want %s", now, leader)
		}
	})
}

// A leader with a stalled disk can transfer leadership on request, and then forwards calls to the new
// leader.
func TestLeaderWithStalledDiskTransfersOnRequest(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, c *testcluster.Cluster) {
		stalled := c.Leader().ID()
		cl := c.ClientOf(stalled)
		expectService(t, cl.Client)
		undo := stallDisk(t, c, stalled)
		ctx, cancel := within(5 * time.Second)
		defer cancel()
		began := time.Now()
		now, err := cl.TransferLeadership(ctx, "")
		if err != nil || now == stalled {
			t.Fatalf("TransferLeadership returned %q, %v; want another node", now, err)
		}
		expectService(t, cl.Client)
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("a request took %v through %s, want at most 2s", took, stalled)
		}
		if err := undo(); err != nil {
			t.Error(err)
		}
	})
}
