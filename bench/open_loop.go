//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/semanode/sema/bench/internal/delay"
	"github.com/semanode/sema/bench/internal/report"
	"github.com/semanode/sema/internal/load"
)

// openLoop starts cycles at random times, whether or not the earlier ones have finished. The even
// intervals of package load would hide the queuing that independent callers cause.
type openLoop struct {
	rate             int // cycles per second
	warmup, duration time.Duration
	seed             uint64 // determines the start times
}

// schedule returns the sorted start times of the cycles in a period.
func (o openLoop) schedule(from, length time.Duration) []time.Duration {
	random := rand.New(rand.NewPCG(o.seed, uint64(from)))
	starts := make([]time.Duration, int(math.Ceil(length.Seconds()*float64(o.rate))))
	for i := range starts {
		starts[i] = from + time.Duration(random.Int64N(int64(length)))
	}
	slices.Sort(starts)
	return starts
}

// run returns the latency of each acquire after the warm-up, in milliseconds since it was due.
// It fails if any cycle fails.
func (o openLoop) run(ctx context.Context, dial func(int) (load.Locker, error)) ([]float64, error) {
	timer, err := delay.NewTimer()
	if err != nil {
		return nil, err
	}
	defer timer.Close()
	ctx, cancel := context.WithTimeout(ctx, o.warmup+o.duration+load.DefaultPatience)
	defer cancel()
	cycles, ctx := errgroup.WithContext(ctx)
	warmup := o.schedule(0, o.warmup)
	starts := slices.Concat(warmup, o.schedule(o.warmup, o.duration))
	ms := make([]float64, len(starts))
	prefix := load.NewPrefix()
	began := time.Now()
	for i, start := range starts {
		due := began.Add(start)
		if err := errors.Join(timer.SleepUntil(due), ctx.Err()); err != nil {
			return nil, errors.Join(cycles.Wait(), err)
		}
		cycles.Go(func() error {
			locker, err := dial(i)
			if err != nil {
				return err
			}
			granted, err := cycle(ctx, locker, fmt.Sprintf("%s/%d", prefix, i))
			ms[i] = report.Milliseconds(granted.Sub(due))
			return errors.Join(err, locker.Close())
		})
	}
	return ms[len(warmup):], cycles.Wait()
}

// cycle acquires and releases a free lock, and returns the time at which the acquire completed.
func cycle(ctx context.Context, locker load.Locker, name string) (granted time.Time, _ error) {
	acquired, err := locker.TryAcquire(ctx, name)
	granted = time.Now()
	if err != nil {
		return granted, err
	}
	if !acquired {
		return granted, fmt.Errorf("the uncontended lock %q is already held", name)
	}
	return granted, locker.Release(ctx, name)
}
