package sematest_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/sematest"
)

func TestFakeSpreadsShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := sematest.New(t)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		locks := make(chan *client.Lock)
		results := make(chan error)
		for _, owner := range []string{"a", "b"} {
			c := fake.NewClient()
			go func() {
				results <- c.Spread(ctx, "feeds", []string{"0", "1"}, client.LockOptions{Owner: owner},
					func(ctx context.Context, _ string, lock *client.Lock) error {
						locks <- lock
						<-ctx.Done()
						return nil
					})
			}()
		}
		first, second := <-locks, <-locks
		if first.Info().Owner == second.Info().Owner {
			t.Errorf("%s has both shards", first.Info().Owner)
		}

		fake.Advance(time.Hour)
		fake.RevokeHolder(first.Name(), 0)
		if next := <-locks; next.Name() != first.Name() || next.Info().Owner != first.Info().Owner || next.Token() <= first.Token() {
			t.Errorf("after the revocation of %+v, the next lock is %+v", first.Info(), next.Info())
		}

		stop()
		for range 2 {
			if err := <-results; !errors.Is(err, context.Canceled) {
				t.Errorf("Spread returned %v", err)
			}
		}
	})
}
