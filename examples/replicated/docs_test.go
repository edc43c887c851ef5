package main

import (
	"context"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/sematest"
)

// onOneReplica returns the options for a job. period is the shortest time between two of its runs.
func onOneReplica(c *client.Client, name string, period time.Duration) []gocron.JobOption {
	return []gocron.JobOption{gocron.WithName(name), gocron.WithDistributedJobLocker(locker{c, period})}
}

type locker struct {
	client *client.Client
	period time.Duration
}

func (l locker) Lock(ctx context.Context, job string) (gocron.Lock, error) {
	ctx, cancel := context.WithTimeout(ctx, min(l.period/20, time.Minute))
	defer cancel()
	hold := min(l.period-l.period/20, 7*24*time.Hour) // the limit of AtLeast
	lock, err := l.client.TryLock(ctx, "jobs/"+job, client.LockOptions{AtLeast: hold})
	if err != nil {
		return nil, err
	}
	return lock, nil
}

// startScheduler starts a scheduler that runs until the test ends.
func startScheduler(t *testing.T, options ...gocron.SchedulerOption) gocron.Scheduler {
	t.Helper()
	scheduler, err := gocron.NewScheduler(options...)
	if err != nil {
		t.Fatal(err)
	}
	scheduler.Start()
	t.Cleanup(func() {
		if err := scheduler.Shutdown(); err != nil {
			t.Error(err)
		}
	})
	return scheduler
}

// countRuns adds a job that is due at once and then after each period. All such jobs have the same function.
func countRuns(t *testing.T, s gocron.Scheduler, period time.Duration, runs *atomic.Int64, options ...gocron.JobOption) {
	t.Helper()
	options = append(options, gocron.WithStartAt(gocron.WithStartImmediately()))
	if _, err := s.NewJob(gocron.DurationJob(period), gocron.NewTask(func() { runs.Add(1) }), options...); err != nil {
		t.Fatal(err)
	}
}

func TestLockerRunsEachJobOncePerPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		periods := []time.Duration{6 * time.Hour, day, day, 7 * day, 28 * day, 365 * day}
		locks := sematest.New(t)
		runs := make([]atomic.Int64, len(periods))
		for range 3 {
			c := locks.NewClient()
			scheduler := startScheduler(t)
			for i, period := range periods {
				countRuns(t, scheduler, period, &runs[i], onOneReplica(c, strconv.Itoa(i), period)...)
			}
			time.Sleep(time.Hour)
		}
		time.Sleep(28 * day)
		for i, period := range periods {
			if got, want := runs[i].Load(), int64(1+28*day/period); got != want {
				t.Errorf("job %d with a period of %v ran %d times, want %d", i, period, got, want)
			}
		}
	})
}

func TestElectorRunsImmediateJobOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := sematest.New(t)
		runs := make([]atomic.Int64, 20)
		for i := range 3 * len(runs) { // three replicas of each application
			election, err := locks.NewClient().Campaign(t.Context(), strconv.Itoa(i/3), client.LockOptions{})
			if err != nil {
				t.Fatal(err)
			}
			defer election.Close(t.Context())
			countRuns(t, startScheduler(t, gocron.WithDistributedElector(election)), time.Hour, &runs[i/3])
		}
		time.Sleep(10 * time.Second)
		for i := range runs {
			if got := runs[i].Load(); got != 1 {
				t.Errorf("application %d ran its job %d times", i, got)
			}
		}
	})
}

// The Go code blocks in docs/guides/scheduled-jobs.md are excerpts of this module, apart from indentation.
func TestGoGuideShowsThisCode(t *testing.T) {
	read := func(path string) string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return strings.ReplaceAll(string(text), "\t", "")
	}
	source := read("main.go") + read("docs_test.go")
	page := read("../../docs/guides/scheduled-jobs.md")
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(page, -1)
	if len(blocks) == 0 {
		t.Fatal("found no code blocks")
	}
	for _, block := range blocks {
		if !strings.Contains(source, block[1]) {
			t.Errorf("this module does not contain this excerpt from docs/guides/scheduled-jobs.md:\n%s", block[1])
		}
	}
}
