package main

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/testcluster"
)

// database is the fake store that all replicas share.
type database struct {
	fence   fence.Memory
	runs    map[string]int // by period
	counter int
	writes  int
}

// increment is a job that reads and writes the counter in two transactions. Each checks the token.
func (db *database) increment(ctx context.Context, r *testcluster.Replica, period string, token uint64) error {
	var value int
	err := r.Do("read", func() error {
		db.runs[period]++
		value = db.counter
		return db.fence.Advance(ctx, "counter", token)
	})
	if err != nil {
		return err
	}
	return r.Do("write", func() error {
		if err := db.fence.Advance(ctx, "counter", token); err != nil {
			return err
		}
		db.counter = value + 1
		db.writes++
		return nil
	})
}

func (db *database) check() error {
	for period, runs := range db.runs {
		if runs > 1 {
			return fmt.Errorf("the job ran %d times in period %s", runs, period)
		}
	}
	if db.counter != db.writes {
		return fmt.Errorf("lost update: the counter is %d after %d writes", db.counter, db.writes)
	}
	return nil
}

// Three replicas embed a node, and two are clients.
func TestJobsUnderSimulatedFaults(t *testing.T) {
	const ttl = 2 * time.Second
	const interval = 5 * time.Second                     // longer than a takeover, so that the next leader could repeat a period
	level := slog.SetLogLoggerLevel(slog.LevelError + 1) // the jobs' log would bury the timeline
	defer slog.SetLogLoggerLevel(level)

	db := &database{runs: map[string]int{}}
	options := testcluster.SimulateOptions{Clients: 2, TTL: ttl, Check: db.check}
	testcluster.Simulate(t, options, func(ctx context.Context, r *testcluster.Replica) {
		work := func(term context.Context, period string, token uint64) error {
			return db.increment(term, r, period, token)
		}
		jobs := []job{{name: "count", schedule: gocron.DurationJob(interval), period: interval, work: work}}
		if err := runJobs(ctx, r.Client, http.NewServeMux(), client.LockOptions{Owner: r.ID, TTL: ttl}, jobs); err != nil {
			t.Logf("%s: %v", r.ID, err) // a fault can keep a job from stopping in time
		}
	})
}
