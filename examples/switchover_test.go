package examples_test

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/sematest"
)

// withBothLocks runs work while it holds both the old lock and the Sema lock. It lets a deployment move
// from another lock service to Sema without downtime.
func withBothLocks(ctx context.Context, old sync.Locker, c *client.Client, work func(*client.Lock) error) error {
	old.Lock() // the Redis or etcd lock
	defer old.Unlock()
	lock, err := c.Lock(ctx, "report", client.LockOptions{})
	if err != nil {
		return err
	}
	return errors.Join(work(lock), lock.Unlock(ctx))
}

// A client that takes both locks excludes clients of the previous deployment, which take only the old
// lock, and clients of the next deployment, which take only the Sema lock.
func TestBothLocksExcludeOldAndNewClients(t *testing.T) {
	ctx := t.Context()
	locks := sematest.New(t)
	next := locks.NewClient()
	var old sync.Mutex
	errWork := errors.New("work failed")

	err := withBothLocks(ctx, &old, locks.Client, func(*client.Lock) error {
		if old.TryLock() {
			t.Error("an old client acquired the old lock during the work")
		}
		if _, err := next.TryLock(ctx, "report", client.LockOptions{}); !errors.Is(err, sema.ErrHeld) {
			t.Errorf("TryLock during the work = %v, want ErrHeld", err)
		}
		return errWork
	})
	if !errors.Is(err, errWork) {
		t.Errorf("withBothLocks = %v, want the error of the work", err)
	}

	if !old.TryLock() {
		t.Error("the old lock was not released")
	}
	if _, err := next.Get(ctx, "report"); !errors.Is(err, sema.ErrNotFound) {
		t.Errorf("Get after the work = %v, want ErrNotFound", err)
	}
}
