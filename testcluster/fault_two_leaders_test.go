package testcluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
)

// seedThatBeginsWith returns the first seed whose schedule of the default faults begins with the named one. No other fault
// can then prevent its injection.
func seedThatBeginsWith(t *testing.T, name string) uint64 {
	t.Helper()
	for seed := uint64(1); seed <= 1000; seed++ {
		if DrawSchedule(seed, time.Second, time.Second, Faults())[0].Fault == name {
			return seed
		}
	}
	t.Fatalf("no default schedule begins with %s", name)
	return 0
}

// With the default faults, a run finds a leader that serves reads without confirming that it still leads.
func TestDefaultChaosReadsAtDeposedLeaders(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	seed := seedThatBeginsWith(t, faultTwoLeaders)
	for _, nodes := range []int{3, 5} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			t.Parallel()
			report := Chaos(t, ChaosOptions{Duration: 30 * time.Second, Options: Options{Seed: seed, Nodes: nodes}})
			if tally := report.Faults[faultTwoLeaders]; tally.Proven == 0 {
				t.Errorf("inconclusive run: no read reached a deposed leader: %+v", tally)
			}
		})
	}
}

// The locks of the fault would otherwise use up a user's quota on names.
func TestTwoLeadersLeavesNoLocks(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		f, err := FaultNamed(faultTwoLeaders)
		testutil.Must(t, err)
		c.Leader()
		injury := c.Inject(f, "")
		time.Sleep(f.MaxFor)
		testutil.Must(t, injury.Undo())
		if injury.Proof() == "" {
			t.Error("the fault had no effect")
		}
		page, err := c.Client().List(t.Context(), sema.ListRequest{})
		if err != nil || len(page.Infos) > 0 {
			t.Errorf("got the locks %v and the error %v, want neither", page.Infos, err)
		}
	})
}

// A node that has replaced its disk has another name in Raft. Long campaigns soon have only such nodes.
func TestTwoLeadersWorksWithReplacedNodes(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	schedule, err := ParseSchedule("1s n1 disk-lost 30s\n1m n2 disk-lost 30s\n2m n3 disk-lost 30s\n3m all two-leaders 50s")
	testutil.Must(t, err)
	report := Chaos(t, ChaosOptions{Duration: 4 * time.Minute, Schedule: schedule, MinOps: 1,
		Options: Options{ElectionTimeout: 3 * time.Second}, Workload: Workload{Clients: 1, Workers: 1}})
	if report.Faults["disk-lost"].Proven != 3 || report.Faults[faultTwoLeaders].Proven != 1 {
		t.Errorf("want an effect of all four faults: %v", report)
	}
}
