package examples_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/sematest"
)

// docs/guides/adopting.md shows migrate and Locker.

func migrate(ctx context.Context, c *client.Client, up func(context.Context) error) error {
	lock, err := c.Lock(ctx, "prod/billing/migrate", client.LockOptions{})
	if err != nil {
		return err
	}
	err = up(lock.Context())
	return errors.Join(err, lock.Unlock(ctx))
}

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

func TestLockAroundLibraryCancelsItsCall(t *testing.T) {
	locks := sematest.New(t)
	err := migrate(t.Context(), locks.Client, func(ctx context.Context) error {
		locks.Lose("prod/billing/migrate")
		return ctx.Err()
	})
	if !errors.Is(err, context.Canceled) || !errors.Is(err, sema.ErrLost) {
		t.Errorf("got %v, want a canceled call and ErrLost", err)
	}
}

func TestLockerStopsWorkOnlyAtLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := sematest.New(t)
		work, stop := context.WithCancelCause(t.Context())
		acquire, cancel := context.WithCancel(work)
		testutil.Must(t, NewLocker(locks.Client, stop).Lock(acquire, "job"))
		cancel()
		time.Sleep(time.Minute)
		testutil.Must(t, work.Err())

		locks.Lose("job")
		synctest.Wait()
		if cause := context.Cause(work); !errors.Is(cause, sema.ErrLost) {
			t.Errorf("got the cause %v, want ErrLost", cause)
		}
	})
}

func TestLockerDoesNotReleaseNextCallersLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := sematest.New(t)
		locker := NewLocker(locks.Client, func(error) {})
		testutil.Must(t, locker.Lock(t.Context(), "job"))
		locks.Lose("job")
		next := make(chan error, 1)
		go func() { next <- locker.Lock(t.Context(), "job") }()
		synctest.Wait()

		if err := locker.Unlock("job"); !errors.Is(err, sema.ErrLost) {
			t.Errorf("the first caller's Unlock = %v, want ErrLost", err)
		}
		testutil.Must(t, <-next)
		if _, err := locks.NewClient().TryLock(t.Context(), "job", client.LockOptions{}); !errors.Is(err, sema.ErrHeld) {
			t.Errorf("a third caller got %v, want ErrHeld", err)
		}
		testutil.Must(t, locker.Unlock("job"))
		if locker.Unlock("job") == nil {
			t.Error("Unlock succeeded without a lock")
		}
	})
}

func TestLockerWorksAfterTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := sematest.New(t)
		holder := NewLocker(locks.Client, func(error) {})
		remote := NewLocker(locks.NewClient(), func(error) {})
		for _, waiter := range []*Locker{holder, remote} {
			testutil.Must(t, holder.Lock(t.Context(), "job"))
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if err := waiter.Lock(ctx, "job"); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %v, want a timeout", err)
			}
			cancel()
			testutil.Must(t, holder.Unlock("job"))
			testutil.Must(t, waiter.Lock(t.Context(), "job"))
			testutil.Must(t, waiter.Unlock("job"))
		}
	})
}
