package testcluster

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// A successor with a slow disk needs too long to store its vote, and loses the election that the transfer starts. The test
// calls the node directly, because the Go client also checks the result.
func TestTransferFailsIfSuccessorLosesElection(t *testing.T) {
	for name, named := range map[string]bool{"named successor": true, "any successor": false} {
		t.Run(name, func(t *testing.T) {
			Run(t, Options{Seed: 1}, func(t *testing.T, c *Cluster) {
				cl := c.Client()
				_, err := cl.Acquire(t.Context(), "job", cl.Name, time.Minute)
				testutil.Must(t, err)
				leader := c.Leader()
				slow := c.others(leader.ID())
				successor := ""
				if named {
					successor = slow[0]
					slow = slow[:1]
				}
				for _, id := range slow {
					c.machine(id).disk.SetLatency(0, 300*time.Millisecond)
					defer c.machine(id).disk.SetLatency(0, 0)
				}
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				elected, err := leader.Backend().(wire.Membership).TransferLeadership(ctx, successor)
				if !errors.Is(err, sema.ErrMembership) || !strings.Contains(err.Error(), "was elected") {
					t.Errorf("transfer from %s to %q: got %q, %v; want ErrMembership that names the winner", leader.ID(), successor, elected, err)
				}
			})
		})
	}
}
