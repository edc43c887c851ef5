//go:build unix

package main

import (
	"fmt"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
)

// The locks that the documented alert expects.
const (
	alertLeader = "scheduler/leader"
	alertShards = 64
)

func alertShard(i int) string { return fmt.Sprint("feeds/shards/", i) }

// newAlertRecipe returns a cluster in which the leader and all shards are held.
func newAlertRecipe(t *testing.T) recipe {
	t.Helper()
	needPrograms(t, "jq")
	r := newRecipe(t)
	r.locks.acquire(alertLeader)
	for i := range alertShards {
		r.locks.acquire(alertShard(i))
	}
	return r
}

// expectAlert runs the documented script, and checks whether it fails.
func (r recipe) expectAlert(when string, want bool) {
	r.t.Helper()
	got := r.begin(r.block("metrics.md", alertLeader)).result()
	if failed := got.code != 0; failed != want {
		r.t.Errorf("%s: got %+v, want a failure: %t", when, got, want)
	}
}

func TestAlertRecipeDetectsMissingAndExpiredHolders(t *testing.T) {
	r := newAlertRecipe(t)
	sh := shell{t, r.locks.endpoints}
	r.expectAlert("all locks are held", false)
	for _, name := range []string{alertLeader, alertShard(7)} {
		_, err := r.locks.ReleaseToken(testContext(t), name, r.locks.get(name).Token)
		must(t, err)
		r.expectAlert(name+" is free", true)

		_, err = r.locks.Acquire(testContext(t), name, "crashed", 100*time.Millisecond)
		must(t, err)
		testutil.Until(t, name+" has expired", func() bool { return r.locks.get(name).Expired })
		r.expectAlert(name+" has expired", true)
		// The simpler checks that the page warns of still succeed.
		sh.run("get", name).mustSucceed(t)
		expectContains(t, sh.run("list", name).mustSucceed(t), name)

		_, err = r.locks.AcquireWait(testContext(t), name, "successor", time.Hour, nil)
		must(t, err)
		r.expectAlert(name+" has a new holder", false)
	}
}

func TestAlertRecipeFailsWhileClusterIsDown(t *testing.T) {
	r := newAlertRecipe(t)
	must(t, r.locks.node.Close())
	r.env = append(r.env, "SEMANODE_RPC_TIMEOUT="+responseTime.String())
	r.expectAlert("the cluster is down", true)
}
