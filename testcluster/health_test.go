package testcluster

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testkit/memnet"
	"github.com/semanode/sema/internal/testutil"
)

// A packet that is lost repeatedly blocks its connection until long after the fault was undone. A node whose leader has
// been responding slowly waits for that packet for longer than reconnectTime.
func TestNetworkIsUnhealthyUntilLostPacketsArrive(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	lateLoss := Fault{Name: "late-loss", About: "a node responds slowly, and the last packets to it are lost repeatedly",
		Inject: func(c *Cluster, on string, _ *rand.Rand) Injury {
			endDelay := c.net.Impose(&memnet.Rule{Delay: 450 * time.Millisecond, Match: involving(on)})
			return Injury{Undo: func() error {
				endLoss := c.net.Impose(&memnet.Rule{Loss: 1, Match: func(_, to string) bool { return to == on }})
				time.Sleep(300 * time.Millisecond)
				endLoss()
				endDelay()
				return nil
			}}
		}}
	var schedule Schedule
	for i := range 6 {
		at := time.Duration(i)*40*time.Second + 5*time.Second
		schedule = append(schedule, Step{At: at, On: roleLeader, Fault: lateLoss.Name, For: 8*time.Second + time.Duration(i)*300*time.Millisecond})
	}
	Chaos(t, ChaosOptions{Options: Options{ElectionTimeout: 15 * time.Second}, Duration: 4 * time.Minute,
		Schedule: schedule, Faults: []Fault{lateLoss}, Workload: Workload{Think: 3 * time.Second, Timeout: 15 * time.Second}})
}
