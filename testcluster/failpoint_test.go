//go:build failpoint

package testcluster

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/internal/lib/failpoint"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// TestFailpointsAreCaught breaks one guarantee at a time, and passes if a check detects it. Run it with
// `make failpoint`.
func TestFailpointsAreCaught(t *testing.T) {
	for _, c := range []struct {
		name   string
		what   failpoint.Break
		disk   bool     // nodes do not sync
		far    bool     // clients have a latency of 100 to 150 ms
		free   bool     // use many semaphores, so that most are free
		faults []string // all if empty
		caught []string // at least one of these checks must fail
	}{
		{name: "expiry one second early", what: failpoint.EarlyExpiry, caught: []string{"nothing lost", "exclusion", "told in time"}},
		{name: "a new leader stamps from its own wall clock", what: failpoint.WallClock, faults: []string{"wall-jump", "kill", "isolate"}, caught: []string{"time given", "nothing lost", "exclusion", "told in time"}},
		{name: "time without a leader counts against TTLs", what: failpoint.TimeTaken, caught: []string{"time given"}},
		{name: "a token reset on restore", what: failpoint.TokenReset, caught: []string{"tokens rise", "replicas equal"}},
		{name: "a retry that acquires twice", what: failpoint.RetryAcquires, free: true, faults: []string{"lost-answers", "late-copies", "overtaken"}, caught: []string{"genuine", "linearizable"}},
		{name: "a proxy's error is treated as a node's rejection", what: failpoint.TrustedProxyError, free: true, faults: []string{"lost-answers"}, caught: []string{"nothing lost", "linearizable"}},
		{name: "a consistent read returns stale data", what: failpoint.StaleReads, caught: []string{"linearizable"}},
		{name: "a release that ignores the token", what: failpoint.AnyRelease, caught: []string{"nothing lost", "exclusion", "linearizable"}},
		{name: "locks last twenty times their TTL", what: failpoint.LongHolds, caught: []string{"by the log"}},
		{name: "a lock with waiters never expires", what: failpoint.NoExpiry, free: true, faults: []string{"client-isolated", "client-paused"}, caught: []string{"by the log"}},
		{name: "the first waiter is dropped", what: failpoint.LostTicket, caught: []string{"by the log"}},
		{name: "a successful release reports not held", what: failpoint.DeniedRelease, caught: []string{"by the log"}},
		{name: "a lease starts when the response arrives", what: failpoint.LateLease, far: true,
			faults: []string{"clock-fast", "client-isolated", "client-paused"}, caught: []string{"by the log", "exclusion", "told in time"}},
		{name: "a lease has no drift margin", what: failpoint.NoMargin,
			faults: []string{"clock-fast", "client-isolated", "client-paused"}, caught: []string{"by the log", "exclusion", "told in time"}},
		{name: "a leader uses the slewed clock", what: failpoint.SlewedClock,
			faults: []string{"clock-slewed", "client-isolated", "client-paused"}, caught: []string{"exclusion", "told in time"}},
		{name: "a queue loses its order on failover", what: failpoint.LineForgotten, caught: []string{"first come, first served"}},
		{name: "the permit limit is exceeded by one", what: failpoint.ExtraPermit, caught: []string{"exclusion", "by the log", "linearizable"}},
		{name: "an acquire overtakes the queue", what: failpoint.Overtaking, caught: []string{"first come, first served"}},
		{name: "the minimum hold time is an hour too long", what: failpoint.LongLeast, caught: []string{"by the log"}},
		{name: "an fsync is omitted", disk: true, faults: []string{"power-cut-all", "power-cut"}, caught: []string{"nothing lost", "linearizable", "tokens rise", "genuine"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			failpoint.Set(c.what)
			defer failpoint.Set(failpoint.Nothing)
			// Most failpoints are detected within a minute or two, so the first runs are short.
			for run := range 14 {
				duration := min(30*time.Second<<run, 10*time.Minute)
				verdicts := verdictsWith(t, duration, c.faults, c.disk, c.far, c.free)
				t.Logf("run %d: %s", run+1, strings.Join(verdicts, ", "))
				for _, v := range c.caught {
					if slices.Contains(verdicts, v) {
						return
					}
				}
			}
			t.Fatalf("none of the checks %q failed in 14 runs", c.caught)
		})
	}
}

// If a leader counts itself toward the majority before it has written an entry, an acknowledged lock
// can be lost.
func TestFailpointEarlyAcks(t *testing.T) {
	failpoint.Set(failpoint.EarlyAcks)
	defer failpoint.Set(failpoint.Nothing)
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		if acknowledged, known := crashAfterAcknowledgement(t, c); !acknowledged || known {
			t.Errorf("acknowledged: %v, survived: %v; want an acknowledged lock to be lost", acknowledged, known)
		}
	})
}

// If a node keeps its vote after losing its disk, it can form a majority with a node that lacks an
// acknowledged entry.
func TestFailpointLostVotes(t *testing.T) {
	failpoint.Set(failpoint.LostVotes)
	defer failpoint.Set(failpoint.Nothing)
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		if elected, known := restartOnEmptyDisk(t, c); !elected || known {
			t.Errorf("the other two nodes elected a leader: %v; the lock survived: %v", elected, known)
		}
	})
}

// If a deposed leader keeps replicating, a follower receives entries from two logs, and the replicas
// diverge. The follower usually detects that and quarantines itself before the replicas can be compared.
func TestFailpointStaleSenders(t *testing.T) {
	failpoint.Set(failpoint.StaleSenders)
	defer failpoint.Set(failpoint.Nothing)
	f, err := FaultNamed("sender-stalled")
	if err != nil {
		t.Fatal(err)
	}
	diverged := func(v oracle.Violation) bool {
		return v.Verdict == "replicas equal" || strings.Contains(v.Text, "the node's log has diverged")
	}
	for run := range 30 {
		report := chaos(t, ChaosOptions{Duration: time.Minute, Gap: 10 * time.Second, Faults: []Fault{f},
			Options: Options{Nodes: 5, ElectionTimeout: time.Second}, Artifacts: t.TempDir()})
		for _, v := range report.Violations {
			t.Logf("run %d: %s: %.200s", run+1, v.Verdict, v.Text)
		}
		if slices.ContainsFunc(report.Violations, diverged) {
			return
		}
	}
	t.Error("not detected in 30 runs")
}

// If a leader waits for its own stalled disk, the cluster is unavailable until the watchdog stops the
// leader.
func TestFailpointSickLeader(t *testing.T) {
	failpoint.Set(failpoint.SickLeader)
	defer failpoint.Set(failpoint.Nothing)
	schedule, err := ParseSchedule("10s leader leader-disk-hangs 30s")
	if err != nil {
		t.Fatal(err)
	}
	// A short election timeout puts the limit of the "serves" check well below the watchdog's timeout.
	opts := ChaosOptions{Duration: time.Minute, Schedule: schedule, Options: Options{ElectionTimeout: 200 * time.Millisecond}, Artifacts: t.TempDir()}
	if report := chaos(t, opts); !slices.ContainsFunc(report.Violations, func(v oracle.Violation) bool { return v.Verdict == "serves" }) {
		t.Errorf("not detected: %s", report)
	}
}

// The failpoint build passes all checks while no failpoint is set.
func TestFailpointBuildPassesWithoutFailpoints(t *testing.T) {
	if verdicts := verdictsWith(t, 3*time.Minute, nil, false, false, false); len(verdicts) > 0 {
		t.Fatalf("with the failpoint off: %v", verdicts)
	}
}

// verdictsWith runs chaos and returns the names of the checks that failed.
func verdictsWith(t *testing.T, duration time.Duration, names []string, noSync, far, free bool) []string {
	t.Helper()
	opts := ChaosOptions{Duration: duration, Gap: 10 * time.Second, Options: Options{ElectionTimeout: time.Second},
		Workload: Workload{Semaphores: 2, Think: time.Second}, Artifacts: t.TempDir()}
	for _, name := range names {
		f, err := FaultNamed(name)
		if err != nil {
			t.Fatal(err)
		}
		opts.Faults = append(opts.Faults, f)
	}
	if free {
		opts.Workload.Semaphores = 20
	}
	if far {
		opts.MinLatency, opts.MaxLatency = 100*time.Millisecond, 150*time.Millisecond
	}
	if noSync {
		opts.sabotage = func(c *Cluster) {
			for _, m := range c.machines {
				m.disk.ForgetSync(5 * time.Second)
			}
		}
	}
	report := chaos(t, opts)
	var verdicts []string
	for _, v := range report.Violations {
		if !slices.Contains(verdicts, v.Verdict) {
			verdicts = append(verdicts, v.Verdict)
		}
	}
	return verdicts
}

// If logging blocks, two otherwise healthy nodes with blocked log output cannot elect a leader.
func TestFailpointBlockingLog(t *testing.T) {
	schedule, err := ParseSchedule("10s n2 log-stuck 50s\n10s n3 log-stuck 50s\n12s leader kill 20s")
	if err != nil {
		t.Fatal(err)
	}
	noticed := func() bool {
		report := chaos(t, ChaosOptions{Duration: time.Minute, Schedule: schedule, Artifacts: t.TempDir()})
		return slices.ContainsFunc(report.Violations, func(v oracle.Violation) bool { return v.Verdict == "serves" })
	}
	if noticed() {
		t.Error(`the check "serves" failed with the failpoint off`)
	}
	failpoint.Set(failpoint.BlockingLog)
	defer failpoint.Set(failpoint.Nothing)
	if !noticed() && !noticed() && !noticed() {
		t.Error("not detected in 3 runs")
	}
}
