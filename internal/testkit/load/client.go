package load

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
)

// ClientLocker is one worker's [Locker] for Sema. Workers may share a client, as the goroutines of a
// program do. Non-waiting acquires use a fork of the client, so that workers that contend for a name
// are separate holders. Waiting acquires use [client.Client.Lock].
type ClientLocker struct {
	client  *client.Client
	service sema.Service
	owner   string
	ttl     time.Duration
	terms   sema.Terms

	held       map[string]bool         // names held through service
	waited     string                  // name in the last call to Lock
	lock       *client.Lock            // result of that call, or nil
	cancelLock context.CancelCauseFunc // cancels the context of lock
}

var _ Locker = (*ClientLocker)(nil)

// NewClientLocker returns a Locker that acquires locks through c with the given options.
func NewClientLocker(c *client.Client, owner string, ttl time.Duration, terms sema.Terms) *ClientLocker {
	return &ClientLocker{client: c, service: c.WithTerms(terms), owner: owner, ttl: ttl, terms: terms, held: map[string]bool{}}
}

func (l *ClientLocker) TryAcquire(ctx context.Context, name string) (bool, error) {
	for {
		info, err := l.service.Acquire(ctx, name, l.owner, l.ttl)
		switch {
		case err != nil:
			return false, err
		case info.Status == sema.Acquired:
			l.held[name] = true
			return true, nil
		case info.Status == sema.OwnedBySomeoneElse:
			return false, nil
		}
		// The attempt removed an expired holder. Retry at once.
	}
}

func (l *ClientLocker) Touch(ctx context.Context, name string) error {
	_, err := l.service.Touch(ctx, name)
	return err
}

// Release releases the worker's lock on name. If another client holds it, that is an error only if this
// worker was supposed to.
func (l *ClientLocker) Release(ctx context.Context, name string) error {
	if name == l.waited && !l.held[name] {
		return l.unlock(ctx)
	}
	err := l.service.Release(ctx, name)
	if errors.Is(err, sema.ErrNotHeld) && !l.held[name] {
		err = nil
	}
	if err == nil || errors.Is(err, sema.ErrNotHeld) {
		delete(l.held, name)
	}
	return err
}

// Lock waits in the queue until ctx is done. Once acquired, the lock stays held until Release,
// regardless of ctx.
func (l *ClientLocker) Lock(ctx context.Context, name string) error { return l.LockAll(ctx, name) }

// LockAll is like Lock, but acquires further names in the same request. Releasing name releases all.
func (l *ClientLocker) LockAll(ctx context.Context, name string, also ...sema.Part) error {
	lockCtx, cancelLock := context.WithCancelCause(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { cancelLock(context.Cause(ctx)) })
	lock, err := l.client.Lock(lockCtx, name,
		client.LockOptions{Owner: l.owner, Timeout: l.ttl, Permits: l.terms.Permits, Shared: l.terms.Shared, Also: also})
	stop()
	l.waited = name
	if err != nil {
		cancelLock(nil)
		return err
	}
	l.lock = lock
	l.cancelLock = cancelLock
	return nil
}

func (l *ClientLocker) unlock(ctx context.Context) error {
	if l.lock == nil {
		return nil
	}
	err := l.lock.Unlock(ctx)
	if err == nil || errors.Is(err, sema.ErrLost) {
		l.cancelLock(nil)
		l.lock = nil
	}
	return err
}

func (l *ClientLocker) Get(ctx context.Context, name string) error {
	if _, err := l.service.Get(ctx, name); !errors.Is(err, sema.ErrNotFound) {
		return err
	}
	return nil
}

// Close gives up a lock that is still held, and reports it as an error. It does not close the shared
// client.
func (l *ClientLocker) Close() error {
	if l.lock != nil {
		l.cancelLock(nil)
		return fmt.Errorf("%q was not unlocked", l.waited)
	}
	return nil
}
