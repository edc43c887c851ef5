// Package locker adapts Sema to a library that takes its locks through Lock and Unlock methods. Copy it, and change
// those methods to match the library's interface. See docs/guides/adopting.md.
//
// For the function that stops the work, pass that of [context.WithCancelCause], and run the library under that context.
// One loss then cancels all work of the Locker, so give each job its own. If the library takes no context or runs for the
// life of the process, log the cause and exit instead.
package locker

import (
	"context"
	"fmt"
	"sync"

	"github.com/semanode/sema/client"
)

// A Locker acquires and releases locks by name. It is safe for concurrent use.
type Locker struct {
	client *client.Client
	stop   func(error)
	turns  sync.Map // by name, a channel that is closed when the next local caller may proceed
	locks  sync.Map // by name, the *client.Lock
}

// NewLocker returns a Locker that calls stop if a lock is lost. stop must cancel the work or exit.
func NewLocker(c *client.Client, stop func(error)) *Locker {
	return &Locker{client: c, stop: stop}
}

// Lock waits for the lock. Once it is held, it does not depend on ctx, which many libraries then cancel.
func (l *Locker) Lock(ctx context.Context, name string) error {
	if err := l.awaitTurn(ctx, name); err != nil {
		return err
	}
	lock, err := l.client.Lock(ctx, name, client.LockOptions{OnLost: l.stop})
	if err != nil {
		l.endTurn(name)
		return err
	}
	l.locks.Store(name, lock)
	return nil
}

// Unlock releases the lock. The library must call it once its work has stopped, also after a loss.
func (l *Locker) Unlock(name string) error {
	lock, ok := l.locks.LoadAndDelete(name)
	if !ok {
		return fmt.Errorf("%q is not locked", name)
	}
	defer l.endTurn(name)
	return lock.(*client.Lock).Unlock(context.Background())
}

// awaitTurn admits one caller per name. After a loss, Unlock could otherwise release the next caller's lock.
func (l *Locker) awaitTurn(ctx context.Context, name string) error {
	for {
		turn, busy := l.turns.LoadOrStore(name, make(chan struct{}))
		if !busy {
			return nil
		}
		select {
		case <-turn.(chan struct{}):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (l *Locker) endTurn(name string) {
	turn, _ := l.turns.LoadAndDelete(name)
	close(turn.(chan struct{}))
}
