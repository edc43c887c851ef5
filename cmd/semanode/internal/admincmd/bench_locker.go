package admincmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/load"
)

// benchLocker is one worker's access to the cluster. Workers share clients, as the goroutines of a
// program do. Single acquires go through a fork, so that workers that want the same name keep their
// holds apart. Waits go through locks.
type benchLocker struct {
	client  *client.Client
	service sema.Service
	owner   string
	timeout time.Duration
	terms   sema.Terms

	held   map[string]bool // names that the fork holds
	waited string          // last name that Lock was called with
	lock   *client.Lock    // its lock; nil if it got none
	unkeep func()          // ends the context of the lock
}

var _ load.Locker = (*benchLocker)(nil)

func newBenchLocker(c *client.Client, owner string, timeout time.Duration, terms sema.Terms) *benchLocker {
	return &benchLocker{client: c, service: c.WithTerms(terms), owner: owner, timeout: timeout, terms: terms, held: map[string]bool{}}
}

func (l *benchLocker) TryAcquire(ctx context.Context, name string) (bool, error) {
	for {
		info, err := l.service.Acquire(ctx, name, l.owner, l.timeout)
		switch {
		case err != nil:
			return false, err
		case info.Status == sema.Acquired:
			l.held[name] = true
			return true, nil
		case info.Status == sema.OwnedBySomeoneElse:
			return false, nil
		}
		// An overdue hold has ended: try again at once.
	}
}

func (l *benchLocker) Touch(ctx context.Context, name string) error {
	_, err := l.service.Touch(ctx, name)
	return err
}

// Release ends whatever this worker has under the name. If somebody else holds it, that is an error
// only if this worker should have a hold.
func (l *benchLocker) Release(ctx context.Context, name string) error {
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

// Lock waits in line until ctx ends. The lock itself stands until Release.
func (l *benchLocker) Lock(ctx context.Context, name string) error {
	keep, unkeep := context.WithCancelCause(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { unkeep(context.Cause(ctx)) })
	lock, err := l.client.Lock(keep, name, client.LockOptions{Owner: l.owner, Timeout: l.timeout, Permits: l.terms.Permits, Shared: l.terms.Shared})
	stop()
	l.waited = name
	if err != nil {
		unkeep(nil)
		return err // no hold is left
	}
	l.lock, l.unkeep = lock, func() { unkeep(nil) }
	return nil
}

func (l *benchLocker) unlock(ctx context.Context) error {
	if l.lock == nil {
		return nil
	}
	err := l.lock.Unlock(ctx)
	if err == nil || errors.Is(err, sema.ErrLost) {
		l.unkeep()
		l.lock = nil
	}
	return err
}

func (l *benchLocker) Get(ctx context.Context, name string) error {
	if _, err := l.service.Get(ctx, name); !errors.Is(err, sema.ErrNotFound) {
		return err
	}
	return nil
}

// Close ends a lock that is left. The clients belong to the command.
func (l *benchLocker) Close() error {
	if l.lock != nil {
		l.unkeep()
		return fmt.Errorf("%q was not unlocked", l.waited)
	}
	return nil
}
