package testcluster

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/testutil"
)

// The program holds its lock until OnLost stops it, and the context of its acquire ends at the grant.
func TestSimulateCallsOnLost(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	var losses atomic.Int32
	report, ok := simulate(t, smallSimulation(), func(ctx context.Context, r *Replica) {
		work, stop := context.WithCancelCause(ctx)
		defer stop(nil)
		acquire, cancel := context.WithCancel(ctx)
		lock, err := r.Client.Lock(acquire, "job", client.LockOptions{TTL: shopTTL, OnLost: stop})
		cancel()
		if err != nil {
			return
		}
		defer lock.Unlock(ctx)
		for wakeup.Sleep(work, time.Second) {
			writeOnce(work, r)
		}
		if errors.Is(context.Cause(work), sema.ErrLost) {
			losses.Add(1)
		}
	})
	if !ok || losses.Load() == 0 {
		t.Errorf("got %d losses, want a pass with at least one:\n%s", losses.Load(), report)
	}
}
