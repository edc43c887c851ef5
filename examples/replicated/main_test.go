//go:build unix

package main

import (
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testutil"
)

const (
	// A term with longTTL outlasts any stall and any wait of a test, so it ends only if the replica resigns.
	longTTL = 10 * time.Minute
	// A term with shortTTL can be lost at any time on a busy machine, so tests that use it allow missed runs.
	shortTTL = 5 * time.Second
)

// staggered holds the start times of the manual clocks, which give each interval schedule its own phase.
var staggered = []string{"5m", "25m", "55m"}

func TestJobsRunOncePerPeriodOnElectedReplica(t *testing.T) {
	const periods = 10
	all := startReplicas(t, longTTL, staggered...)
	elected := all.elected()
	followers := all.without(elected)
	followers[0].awaitProbe("/leader", http.StatusServiceUnavailable, elected.http)
	for period := 1; period <= periods; period++ {
		followers[0].advanceTo(period) // its clock is ahead
		elected.advanceTo(period)
		followers[1].advanceTo(period) // its clock is behind
	}
	if counts := all.countRuns(); counts["cron"] != periods || counts["interval"] != periods {
		t.Errorf("got runs %v, want %d of each job", counts, periods)
	}
	for _, r := range followers {
		if len(r.runs()) > 0 || r.logged("job failed") {
			t.Errorf("%s started a job, but %s is elected", r.id, elected.id)
		}
	}
}

// The elected replica is also the Raft leader, and is killed during a run. Its successor's clock is behind,
// so its timers fire in the periods that have already run.
func TestNoPeriodRunsTwiceAfterKill(t *testing.T) {
	all := startReplicas(t, shortTTL, staggered...)
	victim, period := all.runUntil(0, testutil.Scale(2, 5))
	testutil.Eventually(t, victim.id+" is the Raft leader", func() error {
		return all.admin(func(ctx context.Context, c *client.Client) error {
			_, err := c.TransferLeadership(ctx, victim.id)
			return err
		})
	})
	victim.send("block")
	victim.fireTimer()
	victim.kill()

	all.without(victim).runUntil(period, testutil.Scale(2, 5))
	t.Log("runs:", all.countRuns())
}

// runUntil advances the elected replica from the given period until it has run both jobs n times, and returns
// it and its period.
func (all replicas) runUntil(period, n int) (elected *replica, reached int) {
	all[0].t.Helper()
	testutil.Until(all[0].t, "the elected replica runs both jobs", func() bool {
		period++
		elected = all.elected()
		elected.advanceTo(period)
		counts := replicas{elected}.countRuns()
		return counts["cron"] >= n && counts["interval"] >= n
	})
	return elected, period
}

func TestPausedReplicaDoesNoWorkUnderOldTerm(t *testing.T) {
	all := startReplicas(t, shortTTL, staggered...)
	var paused *replica
	testutil.Until(t, "a run is in progress", func() bool {
		paused = all.elected()
		paused.send("block")
		paused.fireTimer()
		return paused.logged("blocked")
	})
	paused.must(paused.process.Process.Signal(syscall.SIGSTOP))
	before := paused.runs()
	oldToken := before[len(before)-1].token
	all.without(paused).elected()

	paused.send("resume") // waits in the pipe, so the job continues as soon as the process does
	paused.must(paused.process.Process.Signal(syscall.SIGCONT))
	testutil.Until(t, "the job resumes", func() bool { return paused.logged("resumed") })
	if !paused.logged("resumed, stopped=true") {
		t.Error("the job's context is not done, although another replica was elected")
	}
	paused.timersFired++ // the monitor also reports the end of the blocked run
	testutil.Until(t, "the blocked run ends", paused.idle)
	for range 4 { // these periods have not run anywhere, so only the election prevents them
		paused.fireTimer()
	}
	for _, run := range paused.runs()[len(before):] {
		if run.token == oldToken {
			t.Errorf("%s started %v under its old term", paused.id, run)
		}
	}
	paused.awaitProbe("/readyz", http.StatusOK, "ok")
}

// With longTTL, the jobs continue only if each elected replica resigns when it stops.
func TestRollingUpgrade(t *testing.T) {
	all := startReplicas(t, longTTL, realClock, realClock, realClock)
	program := filepath.Join(t.TempDir(), "replicated")
	if out, err := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s -w -X main.version=v2", "-o", program).CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	all.awaitRuns(1)
	for _, r := range all {
		r.stop()
		r.program = program
		r.start()
		r.awaitProbe("/readyz", http.StatusOK, "ok")
		if got := r.status().Version; got != "v2" {
			t.Errorf("%s has version %q, want v2", r.id, got)
		}
		all.awaitRuns(testutil.Scale(1, 3))
	}
	t.Log("runs:", all.countRuns())
}

func TestEmptyReplicaIsNotReadyUntilReplaced(t *testing.T) {
	all := startReplicas(t, longTTL, realClock, realClock, realClock)
	all.awaitRuns(1) // a new cluster needs all members before it grants the first lock with a minimum hold time
	for _, r := range all[:testutil.Scale(2, 3)] {
		others := all.without(r)
		r.stop()
		r.startWithEmptyDisk()
		r.awaitProbe("/readyz", http.StatusServiceUnavailable, "if this node lost its disk, remove it from the cluster")
		others.awaitRuns(1)
		r.awaitProbe("/livez", http.StatusOK, "ok")
		if code, _ := r.probe("/readyz"); code == http.StatusOK {
			t.Fatalf("%s is ready with an empty disk", r.id)
		}

		others.remove(r)
		r.awaitProbe("/readyz", http.StatusOK, "ok")
		if !r.status().Voter {
			t.Fatalf("%s is ready but not a voter, so stopping the next replica would stop the cluster", r.id)
		}
	}
	all.awaitRuns(1)
}

// The cluster grows to five replicas and shrinks to three. In the end, only the added replicas are running.
func TestLocksSurviveGrowingAndShrinking(t *testing.T) {
	initial := startReplicas(t, longTTL, realClock, realClock, realClock)
	all := slices.Clone(initial)
	running := slices.Clone(initial)
	var held sema.Info
	testutil.Must(t, all.admin(func(ctx context.Context, c *client.Client) (err error) {
		held, err = c.Acquire(ctx, "held", "holder", time.Hour)
		return err
	}))
	check := func() {
		t.Helper()
		for _, r := range running {
			r.must(replicas{r}.admin(func(ctx context.Context, c *client.Client) error {
				if got, err := c.Acquire(ctx, "held", "competitor", time.Hour); err != nil || got.Status != sema.OwnedBySomeoneElse {
					return fmt.Errorf("acquire of a held lock returned %+v, %v", got, err)
				}
				_, err := c.TouchToken(ctx, "held", held.Token)
				return err
			}))
		}
		elected := running.elected()
		for _, r := range running.without(elected) {
			r.awaitProbe("/leader", http.StatusServiceUnavailable, elected.http)
		}
		all.awaitRuns(1) // also fails if a period ran twice
	}

	args := append(slices.Clone(initial[0].args), "-added", "n4="+loopback.FreeAddr()+",n5="+loopback.FreeAddr())
	for _, id := range []string{"n4", "n5"} {
		r := startReplica(t, id, realClock, args...)
		r.awaitProbe("/readyz", http.StatusOK, "ok")
		if !r.status().Voter {
			t.Fatalf("%s is ready but not a voter", r.id)
		}
		all = append(all, r)
		running = append(running, r)
	}
	check()

	for _, r := range initial[1:] {
		r.stop()
		running = running.without(r)
		running.remove(r)
	}
	last := initial[0]
	last.stop()
	last.args = args // an initial replica accepts -added with its existing data
	last.start()
	last.awaitProbe("/readyz", http.StatusOK, "ok")
	check()

	last.stop() // two replicas are a majority only if both removals took effect
	running = running.without(last)
	check()
}

// This is the outage that the readiness check prevents.
func TestTwoEmptyDisksStopTheCluster(t *testing.T) {
	all := startReplicas(t, shortTTL, realClock, realClock, realClock)
	for _, r := range all[:2] {
		r.kill()
		r.startWithEmptyDisk()
		r.awaitProbe("/readyz", http.StatusServiceUnavailable, "not a member yet")
	}
	all[2].awaitProbe("/readyz", http.StatusServiceUnavailable, "no leader")
	testutil.Until(t, "the outage is logged", func() bool { return all[2].logged("cannot determine the elected leader") })
}
