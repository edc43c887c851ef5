package examples_test

import (
	"context"
	"errors"
	"maps"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/sematest"
)

func pollFeeds(ctx context.Context, c *client.Client, feeds []string, poll func(context.Context, string, *client.Lock) error) error {
	opts := client.LockOptions{TTL: 10 * time.Second}
	return c.Spread(ctx, "feeds", feeds, opts, func(ctx context.Context, feed string, lock *client.Lock) error {
		for {
			if err := poll(ctx, feed, lock); err != nil {
				return err
			}
			select {
			case <-time.After(5 * time.Second):
			case <-ctx.Done():
				return nil
			}
		}
	})
}

func TestPollFeedsRepeatsFailedFeedWithoutDisturbingOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		polls := map[string]int{}
		poll := func(_ context.Context, feed string, _ *client.Lock) error {
			mu.Lock()
			defer mu.Unlock()
			polls[feed]++
			if feed == "broken" {
				return errors.New("the feed is down")
			}
			return nil
		}

		ctx, cancel := context.WithTimeout(t.Context(), 10500*time.Millisecond)
		defer cancel()
		err := pollFeeds(ctx, sematest.New(t).Client, []string{"news", "broken"}, poll)
		if want := map[string]int{"news": 2, "broken": 10}; !errors.Is(err, context.DeadlineExceeded) || !maps.Equal(polls, want) {
			t.Errorf("pollFeeds returned %v after the polls %v, want %v", err, polls, want)
		}
	})
}
