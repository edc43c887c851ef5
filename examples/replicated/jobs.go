package main

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
)

// maxLag is how far one replica may be behind another, through clock skew or a pause, without repeating a run.
const maxLag = time.Minute

// A job runs on the elected replica, at most once per period.
type job struct {
	name     string
	schedule gocron.JobDefinition
	period   time.Duration // the shortest interval of the schedule; less than 7 days, the limit of AtLeast
	work     func(ctx context.Context, period string, token uint64) error
}

// newScheduler returns a scheduler that every replica runs, but that starts jobs only on the elected one.
func newScheduler(c *client.Client, election *client.Election, ttl time.Duration, jobs []job,
	options ...gocron.SchedulerOption) (gocron.Scheduler, error) {
	scheduler, err := gocron.NewScheduler(append(options, gocron.WithDistributedElector(election), gocron.WithStopTimeout(ttl))...)
	if err != nil {
		return nil, err
	}
	for _, j := range jobs {
		task := gocron.NewTask(func() {
			if err := j.runOnce(c, election, ttl, now()); err != nil {
				slog.Error("job failed", "job", j.name, "error", err)
			}
		})
		// In singleton mode, a slow run delays the next one instead of overlapping with it.
		_, err := scheduler.NewJob(j.schedule, task, gocron.WithName(j.name), gocron.WithSingletonMode(gocron.LimitModeWait))
		if err != nil {
			return nil, errors.Join(err, scheduler.Shutdown())
		}
	}
	return scheduler, nil
}

var now = time.Now // replaced in tests

// runOnce runs the job, unless a replica has already started it in the period that contains t.
//
// The election alone does not prevent that: after a handover, the new leader's timer can fire later in
// the same period, because its clock is behind or its interval began at another time. A lock on the period
// does. It is taken here because gocron ignores its Locker if it has an Elector.
func (j job) runOnce(c *client.Client, election *client.Election, ttl time.Duration, t time.Time) error {
	// gocron checks the election only before a run, so the work needs the term's context to notice a loss.
	term, token, ok := election.Term()
	if !ok {
		return client.ErrNotElected
	}
	period := t.Truncate(j.period).UTC().Format(time.RFC3339)
	lock, err := c.TryLock(term, "myapp/"+j.name+"/"+period, client.LockOptions{TTL: ttl, AtLeast: j.period + maxLag})
	if errors.Is(err, sema.ErrHeld) {
		return nil // this period has had its run
	} else if err != nil {
		return err
	}
	defer lock.Unlock(term) // the lock stays held for AtLeast, even if this replica crashes
	slog.Info("running job", "job", j.name, "period", period, "token", token)
	return j.work(term, period, token)
}
