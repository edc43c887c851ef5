package testcluster_test

import (
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/testcluster"
)

// Operators change limits over gRPC and HTTP, while their calls are repeated and lose their responses. Their pauses
// park multi-locks.
func TestChaosChecksLimits(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	schedule, err := testcluster.ParseSchedule("1s c1 late-copies 170s\n1s c2 lost-answers 170s\n100s leader kill 5s")
	if err != nil {
		t.Fatal(err)
	}
	report := testcluster.Chaos(t, testcluster.ChaosOptions{
		Options:  testcluster.Options{Seed: 1, ElectionTimeout: 5 * time.Second},
		Duration: 3 * time.Minute, Schedule: schedule,
		Workload: testcluster.Workload{Limits: true, MultiLocks: true, Clients: 2, HTTPWorkers: 1, Semaphores: 3,
			Think: time.Second, Timeout: time.Second}})
	c := report.Coverage
	if min(c.LimitChanges, c.LimitDuplicates, c.GrantsByLimitChange, c.GrantsAfterParking, c.ParkingsWithReservations) == 0 {
		t.Errorf("inconclusive run: %v", c)
	}
}
