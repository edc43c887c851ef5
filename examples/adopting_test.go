package examples_test

import (
	"context"
	"errors"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/sematest"
)

// docs/guides/adopting.md shows migrate.
func migrate(ctx context.Context, c *client.Client, up func(context.Context) error) error {
	lock, err := c.Lock(ctx, "prod/billing/migrate", client.LockOptions{})
	if err != nil {
		return err
	}
	err = up(lock.Context())
	return errors.Join(err, lock.Unlock(ctx))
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
