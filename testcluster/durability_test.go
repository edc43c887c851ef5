package testcluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/semanode/sema"
)

// crashAfterAcknowledgement makes an acquire while the leader's disk is stalled and only one follower
// is reachable. It then cuts the leader's power, kills that follower and restarts the leader. It
// reports whether the acquire was acknowledged, and whether the lock survived.
func crashAfterAcknowledgement(t *testing.T, c *Cluster) (acknowledged, known bool) {
	t.Helper()
	cl := c.Client()
	leader := c.Leader().ID()
	followers := c.others(leader)
	writes := followers[0]
	away := followers[1]
	c.Isolate(away)
	c.machine(leader).disk.Stall()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	info, err := cl.Acquire(ctx, "a", "holder", time.Hour)
	acknowledged = err == nil && info.Status == sema.Acquired
	c.CutPower(leader)
	c.Kill(writes)
	c.machine(leader).disk.Unstall()
	c.Heal()
	c.Start(leader)
	c.Leader()
	got, err := c.ClientOf(leader).Get(t.Context(), "a")
	if err != nil && !errors.Is(err, sema.ErrNotFound) {
		t.Fatal(err)
	}
	return acknowledged, err == nil && got.Owner == "holder"
}

// An entry must be on a majority of disks. If only one follower has written it, the leader must not
// respond before it has written it too.
func TestAcquireNeedsAMajorityOfDisks(t *testing.T) {
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		if acknowledged, _ := crashAfterAcknowledgement(t, c); acknowledged {
			t.Error("an acquire was acknowledged before the leader had written it")
		}
	})
}
