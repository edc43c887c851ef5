package client

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/text/secret"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/semaslog"
)

// restartInterval is the minimum time between the starts of two acquires of a runner.
const restartInterval = time.Second

// A runner repeatedly acquires one lock, calls the work under it, and releases it when the work has returned. It is the
// loop of [Client.Lead], and of each shard in [Client.Spread].
type runner struct {
	client *Client
	log    hclog.Logger
	name   string
	opts   LockOptions
	work   func(context.Context, *Lock) error
	fail   context.CancelCauseFunc // ends the call of Lead or Spread

	authenticated atomic.Bool               // the cluster has accepted the credentials at least once
	waitingSince  atomic.Pointer[time.Time] // set during an acquire
	lock          atomic.Pointer[Lock]      // set during a call of the work
}

// workLogger returns the logger for Lead and Spread. They have no other way to report a failed call of the work, so they
// log even if the Client has no logger.
func (c *Client) workLogger() hclog.Logger {
	if c.hasLogger {
		return c.log
	}
	return semaslog.New(slog.Default())
}

// run returns when ctx is done, the work has returned and the lock is released.
func (r *runner) run(ctx context.Context) {
	for ctx.Err() == nil {
		next := time.Now().Add(restartInterval)
		r.runOnce(ctx)
		wakeup.Sleep(ctx, time.Until(next))
	}
}

// isWorking reports whether the work is running and has not been canceled.
func (r *runner) isWorking() bool {
	lock := r.lock.Load()
	return lock != nil && lock.Context().Err() == nil
}

// hasWaited reports whether the current acquire has lasted for at least d.
func (r *runner) hasWaited(d time.Duration) bool {
	since := r.waitingSince.Load()
	return since != nil && time.Since(*since) >= d
}

func (r *runner) acquire(ctx context.Context) (*Lock, error) {
	now := time.Now()
	r.waitingSince.Store(&now)
	defer r.waitingSince.Store(nil)
	return r.client.Lock(ctx, r.name, r.opts)
}

func (r *runner) runOnce(ctx context.Context) {
	lock, err := r.acquire(ctx)
	neverAuthenticated := errors.Is(err, sema.ErrUnauthenticated) && !r.authenticated.Load()
	switch {
	case err == nil:
		r.authenticated.Store(true)
		defer r.release(ctx, lock)
		r.callWork(lock)
	case isPermanent(err), neverAuthenticated:
		r.fail(err)
	case ctx.Err() == nil:
		r.log.Warn("cannot acquire the lock, retrying", "name", secret.Hide(r.name), "error", err)
	}
}

func (r *runner) callWork(lock *Lock) {
	r.lock.Store(lock)
	defer r.lock.Store(nil)

	var watcher sync.WaitGroup
	returned := make(chan struct{})
	watcher.Go(func() { r.warnUntil(returned, lock) })
	defer watcher.Wait()
	defer close(returned)

	ctx := lock.Context()
	err := r.work(ctx, lock)
	if err != nil && !isOnlyCancellation(ctx, err) {
		r.log.Warn("the work has failed", "name", r.name, "token", lock.Token(), "error", err)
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
func (r *runner) warnUntil(returned <-chan struct{}, lock *Lock) {
	select {
	case <-returned:
	case <-lock.Context().Done():
	}
	cause := context.Cause(lock.Context())
	if !r.client.hasLogger && errors.Is(cause, sema.ErrLost) { // otherwise the Client logs it
		r.log.Warn("lock lost", "name", r.name, "token", lock.Token(), "cause", cause)
	}
	for {
		select {
		case <-returned:
			return
		case <-time.After(r.opts.ttl()):
			r.log.Warn("the work has not stopped", "name", r.name, "token", lock.Token(), "cause", cause)
		}
	}
}

// release also logs a loss that warnUntil has missed, because a shutdown had already canceled the work or because only the
// release detects it.
func (r *runner) release(ctx context.Context, lock *Lock) {
	err := lock.Unlock(ctx)
	loss := lock.lease.Interrupted()
	if loss == nil && lock.lease.Lost() {
		loss = sema.ErrLost
	}
	loggedByClient := r.client.hasLogger && loss != nil
	canceledWork := errors.Is(context.Cause(lock.Context()), sema.ErrLost)
	if reportsLoss(ctx, err) {
		loss = err
	} else if err != nil {
		r.log.Warn("cannot release the lock, it expires after the TTL", "name", r.name, "error", err)
	}
	if loss != nil && !loggedByClient && !canceledWork {
		r.log.Warn("lock lost", "name", r.name, "token", lock.Token(), "cause", loss)
	}
}
