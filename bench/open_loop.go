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
	"github.com/semanode/sema/bench/internal/peer"
	"github.com/semanode/sema/bench/internal/report"
	"github.com/semanode/sema/internal/testkit/load"
)

// openLoop starts operations at random times, whether or not the earlier ones have finished. The even
// intervals of package load would hide the queuing that independent callers cause.
type openLoop struct {
	rate             int // operations per second
	warmup, duration time.Duration
	seed             uint64 // determines the start times
}

func (b *bench) openLoop(rate, round int) openLoop {
	return openLoop{rate: rate, warmup: b.warmup, duration: b.latencyFor, seed: uint64(round)}
}

// An operation is the i-th call of an open loop. It returns the time at which its measured part ended.
type operation func(ctx context.Context, i int) (done time.Time, _ error)

// schedule returns the sorted start times of the operations in a period.
func (o openLoop) schedule(from, length time.Duration) []time.Duration {
	random := rand.New(rand.NewPCG(o.seed, uint64(from)))
	starts := make([]time.Duration, int(math.Ceil(length.Seconds()*float64(o.rate))))
	for i := range starts {
		starts[i] = from + time.Duration(random.Int64N(int64(length)))
	}
	slices.Sort(starts)
	return starts
}

// run returns the latency of each operation after the warm-up, in milliseconds since it was due.
// It fails if any operation fails.
func (o openLoop) run(ctx context.Context, op operation) ([]float64, error) {
	timer, err := delay.NewTimer()
	if err != nil {
		return nil, err
	}
	defer timer.Close()
	ctx, cancel := context.WithTimeout(ctx, o.warmup+o.duration+load.DefaultPatience)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	warmup := o.schedule(0, o.warmup)
	starts := slices.Concat(warmup, o.schedule(o.warmup, o.duration))
	ms := make([]float64, len(starts))
	began := time.Now()
	for i, start := range starts {
		due := began.Add(start)
		if err := errors.Join(timer.SleepUntil(due), ctx.Err()); err != nil {
			return nil, errors.Join(group.Wait(), err)
		}
		group.Go(func() error {
			done, err := op(ctx, i)
			ms[i] = report.Milliseconds(done.Sub(due))
			return err
		})
	}
	return ms[len(warmup):], group.Wait()
}

// cycles returns an operation that acquires and releases a new lock, and measures the acquire.
func cycles(access *peer.Access) operation {
	prefix := load.NewPrefix()
	return func(ctx context.Context, i int) (granted time.Time, err error) {
		locker, err := access.Dial(i)
		if err != nil {
			return granted, err
		}
		defer func() { err = errors.Join(err, locker.Close()) }()
		name := fmt.Sprintf("%s/%d", prefix, i)
		if err := acquireFree(ctx, locker, name); err != nil {
			return granted, err
		}
		granted = time.Now()
		return granted, locker.Release(ctx, name)
	}
}

// acquireFree acquires a lock that no other client uses.
func acquireFree(ctx context.Context, locker load.Locker, name string) error {
	acquired, err := locker.TryAcquire(ctx, name)
	if err == nil && !acquired {
		return fmt.Errorf("the uncontended lock %q is already held", name)
	}
	return err
}
