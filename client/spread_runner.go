package client

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wakeup"
)

// A shardRunner acquires one shard's lock and calls the work, repeatedly, until it is stopped.
type shardRunner struct {
	worker *worker
	shard  string
	name   string // of the lock
	stop   context.CancelFunc
	ended  atomic.Bool

	waitingSince atomic.Pointer[time.Time] // set during an acquire
	lock         atomic.Pointer[Lock]      // set during a call of the work
}

func (w *worker) startRunner(ctx context.Context, shard string) *shardRunner {
	ctx, stop := context.WithCancel(ctx)
	r := &shardRunner{worker: w, shard: shard, name: shardName(w.name, shard), stop: stop}
	w.running.Go(func() {
		defer r.ended.Store(true)
		defer stop()
		for ctx.Err() == nil {
			next := time.Now().Add(spreadInterval)
			r.runOnce(ctx)
			wakeup.Sleep(ctx, time.Until(next))
		}
	})
	return r
}

// isWorking reports whether the work is running and has not been canceled.
func (r *shardRunner) isWorking() bool {
	lock := r.lock.Load()
	return lock != nil && lock.Context().Err() == nil
}

// hasWaited reports whether the current acquire has lasted for at least d.
func (r *shardRunner) hasWaited(d time.Duration) bool {
	since := r.waitingSince.Load()
	return since != nil && time.Since(*since) >= d
}

func (r *shardRunner) acquire(ctx context.Context) (*Lock, error) {
	now := time.Now()
	r.waitingSince.Store(&now)
	defer r.waitingSince.Store(nil)
	return r.worker.client.Lock(ctx, r.name, r.worker.opts)
}

func (r *shardRunner) runOnce(ctx context.Context) {
	w := r.worker
	lock, err := r.acquire(ctx)
	switch {
	case err == nil:
		defer r.release(ctx, lock)
		r.callWork(lock)
	case isPermanent(err):
		w.fail(err)
	case ctx.Err() == nil:
		w.log.Warn("cannot acquire the shard, retrying", "name", r.name, "error", err)
	}
}

func (r *shardRunner) callWork(lock *Lock) {
	r.lock.Store(lock)
	defer r.lock.Store(nil)

	var watcher sync.WaitGroup
	returned := make(chan struct{})
	watcher.Go(func() { r.warnUntil(returned, lock) })
	defer watcher.Wait()
	defer close(returned)

	ctx := lock.Context()
	err := r.worker.work(ctx, r.shard, lock)
	if err != nil && !isOnlyCancellation(ctx, err) {
		r.worker.log.Warn("the work has failed", "name", r.name, "token", lock.Token(), "error", err)
	}
}

// joinType is the type of the errors that [errors.Join] returns.
var joinType = reflect.TypeOf(errors.Join(errors.ErrUnsupported))

// isOnlyCancellation reports whether err only repeats that ctx has ended. The parts of a joined error are separate failures,
// and one may be that of a cleanup. An error with several %w verbs describes one failure.
func isOnlyCancellation(ctx context.Context, err error) bool {
	if ctx.Err() == nil {
		return false
	}
	cause := context.Cause(ctx)
	for wrapped := err; wrapped != nil; wrapped = errors.Unwrap(wrapped) {
		if reflect.TypeOf(wrapped) != joinType || errors.Is(cause, wrapped) {
			continue
		}
		parts := wrapped.(interface{ Unwrap() []error }).Unwrap()
		return !slices.ContainsFunc(parts, func(part error) bool { return !isOnlyCancellation(ctx, part) })
	}
	return errors.Is(err, ctx.Err()) || errors.Is(err, cause)
}

// warnUntil logs a loss, and a warning for each TTL that passes between the cancellation of the work and its return.
func (r *shardRunner) warnUntil(returned <-chan struct{}, lock *Lock) {
	w := r.worker
	select {
	case <-returned:
	case <-lock.Context().Done():
	}
	cause := context.Cause(lock.Context())
	if w.logsLosses && errors.Is(cause, sema.ErrLost) {
		w.log.Warn("lock lost", "name", r.name, "token", lock.Token(), "cause", cause)
	}
	for {
		select {
		case <-returned:
			return
		case <-time.After(w.opts.ttl()):
			w.log.Warn("the work has not stopped", "name", r.name, "token", lock.Token(), "cause", cause)
		}
	}
}

func (r *shardRunner) release(ctx context.Context, lock *Lock) {
	if err := lock.Unlock(ctx); err != nil && !reportsLoss(ctx, err) {
		r.worker.log.Warn("cannot release the shard, it expires after the TTL", "name", r.name, "error", err)
	}
}
