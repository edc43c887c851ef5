package testcluster_test

import (
	"errors"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/testcluster"
)

var optionalLockRow = regexp.MustCompile("(?m)^\\| Go \\| Call `Lock` with `Wait: time.Second`.*" +
	"An outage is `sema.ErrNoLeader` or `sema.ErrOutcomeUnknown`")

// An optionalRun is the result of [runWithOptionalLock].
type optionalRun struct {
	locked, unlocked int   // how often the work ran with and without the lock
	err              error // of Lock
}

// runWithOptionalLock follows the Go row of the recipe "Work that may run without its lock". The work takes much longer
// than the limit.
func runWithOptionalLock(t *testing.T, cl *testcluster.Client) (run optionalRun) {
	t.Helper()
	page, err := os.ReadFile("../docs/guides/recipes.md")
	testutil.Must(t, err)
	if !optionalLockRow.Match(page) {
		t.Fatalf("the recipe has no row that matches %s", optionalLockRow)
	}

	start := time.Now()
	lock, err := cl.Lock(t.Context(), "cache", client.LockOptions{Wait: time.Second})
	if took := time.Since(start); took > 6*time.Second {
		t.Errorf("Lock took %v, want at most the limit and 5s for the undo", took)
	}
	if err == nil {
		time.Sleep(time.Minute)
		testutil.Must(t, lock.Context().Err())
		expectStillHeld(t, cl.Client, lock.Info())
		testutil.Must(t, lock.Unlock(t.Context()))
		run.locked++
	}
	if errors.Is(err, sema.ErrNoLeader) || errors.Is(err, sema.ErrOutcomeUnknown) {
		run.unlocked++
	}
	run.err = err
	return run
}

func TestOptionalLockRecipeSkipsWorkIfBusy(t *testing.T) {
	testcluster.Run(t, testcluster.Options{}, func(t *testing.T, c *testcluster.Cluster) {
		acquired(t, c.Client(), "cache")
		run := runWithOptionalLock(t, c.Client())
		if run.locked != 0 || run.unlocked != 0 || !errors.Is(run.err, sema.ErrHeld) {
			t.Errorf("got %+v, want no work and sema.ErrHeld", run)
		}
	})
}

func TestOptionalLockRecipeKeepsLockForSlowWork(t *testing.T) {
	testcluster.Run(t, testcluster.Options{}, func(t *testing.T, c *testcluster.Cluster) {
		c.Leader()
		if run := runWithOptionalLock(t, c.Client()); run != (optionalRun{locked: 1}) {
			t.Errorf("got %+v, want one run under the lock", run)
		}
	})
}

func TestOptionalLockRecipeRunsWorkInOutage(t *testing.T) {
	testcluster.Run(t, testcluster.Options{}, func(t *testing.T, c *testcluster.Cluster) {
		acquired(t, c.Client(), "cache")
		cl := c.Client()
		expectOutage := func(outage string) {
			t.Helper()
			run := runWithOptionalLock(t, cl)
			if run.locked != 0 || run.unlocked != 1 || errors.Is(run.err, sema.ErrHeld) {
				t.Errorf("%s: got %+v, want one run without the lock, and no sema.ErrHeld", outage, run)
			}
		}
		leader := c.Leader().ID()
		for _, id := range others(c, leader) {
			c.Kill(id)
		}
		expectOutage("before the leader has stepped down")
		expectOutage("without a leader")
		c.Kill(leader)
		expectOutage("without any node")
	})
}
