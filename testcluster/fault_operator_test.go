package testcluster

import (
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
)

// withOperatorFault returns the options of a run that injects only the named fault, a few times.
func withOperatorFault(t *testing.T, name string) ChaosOptions {
	t.Helper()
	f, err := FaultNamed(name)
	testutil.Must(t, err)
	opts := ChaosOptions{Duration: 4 * time.Minute, Faults: []Fault{f}, NeedProof: true, MinOps: 5,
		Options: Options{ElectionTimeout: 2 * time.Second}, Workload: Workload{Clients: 2}}
	for at := 5 * time.Second; at < opts.Duration; at += time.Minute {
		opts.Schedule = append(opts.Schedule, Step{At: at, Fault: name, On: allNodes, For: time.Second})
	}
	return opts
}

func TestOperatorFaults(t *testing.T) {
	testutil.Slow(t)
	for _, f := range operatorFaults() {
		t.Run(f.Name, func(t *testing.T) {
			t.Parallel()
			Chaos(t, withOperatorFault(t, f.Name))
		})
	}
}

// A disk that ignores fsync loses acknowledged entries in a power cut, although it was not reverted.
func TestUnexpectedLossReportIsFound(t *testing.T) {
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		id := c.Follower().ID()
		c.machine(id).disk.ForgetSync(time.Hour)
		_, err := c.Client().Acquire(t.Context(), "job", "alice", time.Minute)
		testutil.Must(t, err)
		_, err = c.settle()
		testutil.Must(t, err)
		testutil.Must(t, c.lossReports.err())
		c.CutPower(id)
		c.Start(id)
		testutil.Until(t, "the leader reports the loss", func() bool { return c.lossReports.err() != nil })
	})
}
