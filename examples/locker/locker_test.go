package locker

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/sematest"
)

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
