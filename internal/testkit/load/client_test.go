package load

import (
	"context"
	"errors"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/transport"
)

// ClientLocker keeps the contract of [Locker], even after a lock is lost.
func TestClientLockerKeepsLockerContract(t *testing.T) {
	t.Parallel()
	local := transport.NewLocal(transport.ServerConfig{NodeID: "fake", Backend: new(fakenode.Node)})
	defer local.Stop()
	c := client.NewLocal(local, nil)
	defer c.Close()
	ctx := t.Context()
	one := NewClientLocker(c, "one", sema.DefaultTimeout, sema.Terms{})
	two := NewClientLocker(c, "two", sema.DefaultTimeout, sema.Terms{})
	try := func(l *ClientLocker, want bool) {
		t.Helper()
		if ok, err := l.TryAcquire(ctx, "a"); err != nil || ok != want {
			t.Errorf("TryAcquire by %s: got %v, %v, want %v", l.owner, ok, err, want)
		}
	}
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Error(err)
		}
	}
	try(one, true)
	try(two, false)
	must(one.Touch(ctx, "a"), one.Get(ctx, "a"), one.Get(ctx, "free"))
	must(two.Release(ctx, "a")) // holds nothing, and must not release the other worker's lock
	try(two, false)
	must(one.Release(ctx, "a"), one.Release(ctx, "a"))

	must(two.Lock(ctx, "a"))
	waiting, cancel := context.WithCancelCause(ctx)
	gone := errors.New("gone")
	cancel(gone)
	if err := one.Lock(waiting, "a"); !errors.Is(err, gone) {
		t.Errorf("canceled Lock: got %v, want %v", err, gone)
	}
	must(one.Release(ctx, "a"), one.Close())
	if err := two.Close(); err == nil {
		t.Error("Close succeeded while a lock was held")
	}
	must(two.Release(ctx, "a"), two.Release(ctx, "a"))

	for _, acquire := range []func() error{
		func() error { _, err := one.TryAcquire(ctx, "a"); return err },
		func() error { return one.Lock(ctx, "a") },
	} {
		must(acquire())
		info, err := c.Get(ctx, "a")
		must(err)
		_, err = c.ForceRelease(ctx, "a", info.Token)
		must(err)
		try(two, true)
		if err := one.Release(ctx, "a"); err == nil {
			t.Error("Release of a lost lock succeeded")
		}
		must(one.Release(ctx, "a")) // the loss was already reported
		try(one, false)
		must(two.Release(ctx, "a"))
	}
	must(one.Close(), two.Close())
}
