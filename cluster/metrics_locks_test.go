package cluster_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/testutil"
)

// Only the current leader counts, so that a sum over the nodes is correct and a former leader cannot hide a missing holder.
func TestMetricsLocksFollowHoldersAndLeader(t *testing.T) {
	testutil.Slow(t)
	inVirtualTime(t, func(t *testing.T) {
		const odd = `a "quoted\name`
		s := startWithMetrics(t, 3, func(c *cluster.Config) { c.MetricsLocks = map[string]int{odd: 1, "shards/": 2} })
		ctx := testContext(t)
		c := s.client()
		expect := func(metric, name string, want float64) {
			t.Helper()
			testutil.Until(t, fmt.Sprintf("%s of %s is %v", metric, name, want), func() bool { return s.sum(metric, "name="+name) == want })
		}
		for name, ttl := range map[string]time.Duration{odd: time.Hour, "shards/0": time.Hour, "shards/1": 5 * time.Second, "unlisted": time.Hour} {
			_, err := c.Acquire(ctx, name, "owner", ttl)
			testutil.Must(t, err)
		}
		granted := make(chan error)
		go func() {
			_, err := c.Fork().(sema.Waiter).AcquireWait(ctx, odd, "successor", time.Hour, nil)
			granted <- err
		}()
		expect("sema_lock_holders", "shards/", 2)
		expect("sema_lock_waiters", odd, 1)
		expect("sema_lock_holders", "shards/", 1) // one has expired
		testutil.Must(t, c.Release(ctx, odd))
		testutil.Must(t, <-granted)
		expect("sema_lock_waiters", odd, 0)
		s.wantSum(1, "sema_lock_holders", "name="+odd)
		s.wantSum(2, "sema_lock_holders")
		s.wantSum(3*2, "sema_lock_holders_expected", "name=shards/")

		former := s.leader().ID()
		next := s.follower().ID()
		_, err := c.TransferLeadership(ctx, next)
		testutil.Must(t, err)
		testutil.Until(t, "only the new leader exports holders", func() bool {
			return s.families(former)["sema_lock_holders"] == nil && s.families(next)["sema_lock_holders"] != nil
		})
		s.wantSum(2, "sema_lock_holders")
	})
}

func TestMetricsLocksAreValidated(t *testing.T) {
	valid := cluster.Config{ID: "n1", DataDir: "data", RaftAddr: "127.0.0.1:7373", MetricsLocks: map[string]int{}}
	for i := range 100 {
		valid.MetricsLocks[fmt.Sprint(i)] = i
	}
	testutil.Must(t, valid.Validate())
	valid.MetricsLocks["one too many"] = 1
	for _, locks := range []map[string]int{valid.MetricsLocks, {"": 1}, {"a\xff": 1}, {"a\n": 1}, {strings.Repeat("a", 513): 1}, {"a": -1}} {
		cfg := valid
		cfg.MetricsLocks = locks
		var invalid *sema.InvalidError
		if err := cfg.Validate(); !errors.As(err, &invalid) || invalid.Field != "metrics-locks" {
			t.Errorf("%v: got %v, want an error for metrics-locks", locks, err)
		}
	}
}
