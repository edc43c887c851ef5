package client

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semanode/sema"
)

// A shardRunner acquires one shard's lock and calls the work, repeatedly, until it is stopped.
type shardRunner struct {
	worker *worker
	shard  string
	name   string // of the lock
	stop   context.CancelFunc
	lock   atomic.Pointer[Lock] // set during a call of the work
	ended  atomic.Bool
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
			sleep(ctx, time.Until(next))
		}
	})
	return r
}

// isWorking reports whether the work is running and has not been canceled.
func (r *shardRunner) isWorking() bool {
	lock := r.lock.Load()
	return lock != nil && lock.Context().Err() == nil
}

func (r *shardRunner) runOnce(ctx context.Context) {
	w := r.worker
	lock, err := w.client.Lock(ctx, r.name, w.opts)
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
	reportsCancellation := ctx.Err() != nil && (errors.Is(err, ctx.Err()) || errors.Is(err, context.Cause(ctx)))
	if err != nil && !reportsCancellation {
		r.worker.log.Warn("the work has failed", "name", r.name, "token", lock.Token(), "error", err)
	}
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
	if err := lock.Unlock(ctx); err != nil && !errors.Is(err, sema.ErrLost) {
		r.worker.log.Warn("cannot release the shard, it expires after the TTL", "name", r.name, "error", err)
	}
}
