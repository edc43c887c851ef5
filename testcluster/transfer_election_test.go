package testcluster

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
)

// A successor with a slow disk needs long to store its vote, and usually loses the election that the transfer starts.
// Raft's timers are random, so the test checks each outcome until it has seen a loss.
func TestTransferFailsIfSuccessorLosesElection(t *testing.T) {
	const maxTransfers = 50
	for name, named := range map[string]bool{"named successor": true, "any successor": false} {
		t.Run(name, func(t *testing.T) {
			lost := false
			for i := 0; i < maxTransfers && !lost; i++ {
				Run(t, Options{Seed: 1}, func(t *testing.T, c *Cluster) { lost = checkTransferToSlowDisk(t, c, named) })
			}
			if !lost {
				t.Errorf("the successor won all %d elections", maxTransfers)
			}
		})
	}
}

// checkTransferToSlowDisk transfers leadership, checks the result against the election's winner, and reports whether the
// successor lost. It calls the node directly, because the Go client also checks the result.
func checkTransferToSlowDisk(t *testing.T, c *Cluster, named bool) (lost bool) {
	cl := c.Client()
	_, err := cl.Acquire(t.Context(), "job", cl.Name, time.Minute)
	testutil.Must(t, err)
	leader := c.Leader()
	successors := c.others(leader.ID())
	requested := ""
	if named {
		requested = successors[0]
		successors = successors[:1]
	}
	for _, id := range successors {
		c.machine(id).disk.SetLatency(0, 300*time.Millisecond)
		defer c.machine(id).disk.SetLatency(0, 0)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	reported, err := leader.Backend().TransferLeadership(ctx, requested)
	winner := leader.Leader().ID
	lost = !slices.Contains(successors, winner)
	namesWinner := errors.Is(err, sema.ErrMembership) && strings.Contains(err.Error(), "node "+winner+" was elected")
	if lost && !namesWinner {
		t.Errorf("%s won: got %q, %v; want ErrMembership that names it", winner, reported, err)
	}
	if !lost && reported != winner {
		t.Errorf("the successor %s won: got %q, %v", winner, reported, err)
	}
	return lost
}
