package testcluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
)

// cancellationCauses are errors that an errgroup or an enclosing lock may cancel a context with.
var cancellationCauses = []error{
	context.Canceled, sema.ErrNotFound, sema.ErrNotHeld, sema.ErrAttemptFinished, &sema.FullError{},
	&sema.CutoffError{Reason: sema.Revoked}, sema.ErrLost, sema.ErrRevoked, &sema.HeldError{}, sema.ErrClosed,
	sema.ErrDenied, &sema.NotLeaderError{},
}

const trialTTL = time.Minute

// A cancellationTrial cancels one call, and compares its result with the state of the cluster.
type cancellationTrial struct {
	t        *testing.T
	label    string
	name     string         // a lock that no other trial uses
	client   *client.Client // makes the canceled call
	observer *client.Client
	cause    error
	delay    time.Duration // from the start of the call to its cancellation
}

// canceledSoon returns the context for the call.
func (tr *cancellationTrial) canceledSoon() context.Context {
	ctx, cancel := context.WithCancelCause(tr.t.Context())
	if tr.delay == 0 {
		cancel(tr.cause)
	}
	time.AfterFunc(tr.delay, func() { cancel(tr.cause) })
	return ctx
}

func (tr *cancellationTrial) check(ok bool, problem string, err error) {
	if !ok {
		tr.t.Errorf("%s, canceled after %v with %q: %s; error: %v", tr.label, tr.delay, tr.cause, problem, err)
	}
}

// checkCanceled checks that the call either succeeded or reported its cancellation.
func (tr *cancellationTrial) checkCanceled(err error) {
	tr.check(err == nil || errors.Is(err, context.Canceled), "the error does not match context.Canceled", err)
	for _, response := range []error{sema.ErrNotFound, sema.ErrNotHeld, sema.ErrAttemptFinished, sema.ErrFull} {
		tr.check(!errors.Is(err, response), "the error matches a response", err)
	}
}

// holder returns the zero value if the lock is free.
func (tr *cancellationTrial) holder() sema.Info {
	info, err := tr.observer.Get(tr.t.Context(), tr.name)
	tr.check(err == nil || errors.Is(err, sema.ErrNotFound), "cannot read the lock", err)
	return info
}

func (tr *cancellationTrial) free() bool { return tr.holder().Token == 0 }

// whileHeld returns a trial that runs call while the trial's client holds the lock.
func whileHeld(call func(*cancellationTrial, *client.Lock)) func(*cancellationTrial) {
	return func(tr *cancellationTrial) {
		lock, err := tr.client.Lock(tr.t.Context(), tr.name, client.LockOptions{TTL: trialTTL})
		tr.check(err == nil, "cannot acquire the lock", err)
		if err == nil {
			call(tr, lock)
			_ = lock.Unlock(tr.t.Context()) // the call may have released it
		}
	}
}

// whileAcquired is like whileHeld for the methods of [sema.Service]. A later Release must still free the lock.
func whileAcquired(call func(*cancellationTrial)) func(*cancellationTrial) {
	return func(tr *cancellationTrial) {
		_, err := tr.client.Acquire(tr.t.Context(), tr.name, "me", trialTTL)
		tr.check(err == nil, "cannot acquire the lock", err)
		call(tr)
		err = tr.client.Release(tr.t.Context(), tr.name)
		tr.check(tr.free(), "a later Release left the lock held", err)
	}
}

var canceledCalls = map[string]func(*cancellationTrial){
	"Lock": func(tr *cancellationTrial) {
		lock, err := tr.client.Lock(tr.canceledSoon(), tr.name, client.LockOptions{TTL: trialTTL})
		if err == nil {
			err = lock.Unlock(tr.t.Context())
		}
		tr.checkCanceled(err)
		tr.check(tr.free(), "the lock is still held", err)
	},
	"Lock after a long wait": whileHeld(func(tr *cancellationTrial, rival *client.Lock) {
		const wait = 2 * time.Second // the grant must be confirmed after a third of the TTL
		tr.delay += wait
		time.AfterFunc(wait, func() { _ = rival.Unlock(tr.t.Context()) })
		lock, err := tr.client.Lock(tr.canceledSoon(), tr.name, client.LockOptions{TTL: 2 * wait})
		if err == nil {
			err = lock.Unlock(tr.t.Context())
		}
		tr.checkCanceled(err)
		err = errors.Join(err, rival.Unlock(tr.t.Context()))
		tr.check(tr.free(), "the lock is still held", err)
	}),
	"Acquire": func(tr *cancellationTrial) {
		_, err := tr.client.Acquire(tr.canceledSoon(), tr.name, "me", trialTTL)
		tr.checkCanceled(err)
		rejected := err != nil && !errors.Is(err, sema.ErrOutcomeUnknown)
		tr.check(!rejected || tr.free(), "the lock is held after a definite failure", err)
		tr.check(tr.delay > 0 || rejected, "the outcome of an unsent request is unknown", err)
	},
	"Touch": whileAcquired(func(tr *cancellationTrial) {
		_, err := tr.client.Touch(tr.canceledSoon(), tr.name)
		tr.checkCanceled(err)
	}),
	"Release": whileAcquired(func(tr *cancellationTrial) {
		err := tr.client.Release(tr.canceledSoon(), tr.name)
		tr.checkCanceled(err)
		tr.check(err != nil || tr.free(), "the lock is still held", err)
	}),
	"Get": whileHeld(func(tr *cancellationTrial, _ *client.Lock) {
		_, err := tr.client.Get(tr.canceledSoon(), tr.name)
		tr.checkCanceled(err)
	}),
	"Unlock": whileHeld(func(tr *cancellationTrial, lock *client.Lock) {
		err := lock.Unlock(tr.canceledSoon())
		tr.check(err == nil && tr.free(), "the call did not release the lock", err)
	}),
	"Undo": whileHeld(func(tr *cancellationTrial, lock *client.Lock) {
		err := lock.Undo(tr.canceledSoon())
		tr.check(err == nil && tr.free(), "the call did not release the lock", err)
	}),
	"Detach": whileHeld(func(tr *cancellationTrial, lock *client.Lock) {
		err := lock.Detach(tr.canceledSoon())
		tr.check(err == nil, "the call failed for a valid lock", err)
	}),
	"ForceRelease": whileHeld(func(tr *cancellationTrial, lock *client.Lock) {
		_, err := tr.client.ForceRelease(tr.canceledSoon(), tr.name, lock.Token())
		tr.checkCanceled(err)
		tr.check(err != nil || tr.free(), "the lock is still held", err)
	}),
	"Revoke": whileHeld(func(tr *cancellationTrial, lock *client.Lock) {
		_, err := tr.client.Revoke(tr.canceledSoon(), tr.name, lock.Token(), trialTTL)
		tr.checkCanceled(err)
		tr.check(err != nil || tr.holder().Cutoff().Reason == sema.Revoked, "the lock is not revoked", err)
	}),
	"AwaitFree": whileHeld(func(tr *cancellationTrial, _ *client.Lock) {
		err := tr.client.AwaitFree(tr.canceledSoon(), tr.name)
		tr.checkCanceled(err)
		tr.check(err != nil, "the call succeeded for a held lock", err)
	}),
	"AwaitEnd": whileHeld(func(tr *cancellationTrial, lock *client.Lock) {
		err := tr.client.AwaitEnd(tr.canceledSoon(), tr.name, lock.Token(), nil)
		tr.checkCanceled(err)
		tr.check(err != nil, "the call succeeded for a held lock", err)
	}),
}

func TestCauseOfCancellationIsNotAResponse(t *testing.T) {
	const latency = time.Millisecond
	Run(t, Options{MinLatency: latency / 2, MaxLatency: latency}, func(t *testing.T, c *Cluster) {
		random := rand.New(rand.NewPCG(c.Seed(), 0))
		observer := c.Leader().Client()
		clients := map[string]*client.Client{
			"the network":          c.Client().Client,
			"an embedded leader":   c.Leader().Client(),
			"an embedded follower": c.Follower().Client(),
		}
		for _, path := range slices.Sorted(maps.Keys(clients)) {
			for _, call := range slices.Sorted(maps.Keys(canceledCalls)) {
				label := call + " through " + path
				var trials sync.WaitGroup
				for i, cause := range cancellationCauses {
					// These are before the call, before its commit, and at any time up to its end.
					delays := []time.Duration{0, latency / 2, time.Duration(random.Int64N(int64(8 * latency)))}
					for j, delay := range delays {
						tr := &cancellationTrial{t: t, label: label, name: fmt.Sprintf("%s/%d/%d", label, i, j),
							client: clients[path], observer: observer, cause: cause, delay: delay}
						trials.Go(func() { canceledCalls[call](tr) })
					}
				}
				trials.Wait()
			}
		}
	})
}
