package client_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// The response to the first renewal arrives after the second renewal has started, and no later one reaches the cluster.
func TestLeaseStartsAtTheRenewalThatSucceeded(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		const ttl = 6 * time.Second
		node := serve(t, nil)
		l := lock(t, dial(t, node.addr), "a", client.LockOptions{Timeout: ttl})
		var renewed atomic.Pointer[time.Time]
		node.Intercept(func(ctx context.Context, req any, apply func() error) error {
			now := time.Now()
			if _, renewal := req.(wire.TouchAllRequest); !renewal || !renewed.CompareAndSwap(nil, &now) {
				return fakenode.ErrLost
			}
			defer time.Sleep(ttl * 45 / 100)
			return apply()
		})
		testutil.Receive(t, "the loss", l.Context().Done())
		want := ttl - sema.DriftMargin(ttl) - ttl/10
		if got := time.Since(*renewed.Load()); got != want || !errors.Is(context.Cause(l.Context()), sema.ErrLost) {
			t.Errorf("got %q %v after the first renewal, want a loss after %v", context.Cause(l.Context()), got, want)
		}
		node.Intercept(nil)
	})
}
