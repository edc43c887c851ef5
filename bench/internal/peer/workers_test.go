//go:build unix

package peer

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// slowLocker takes 10 ms for each cycle.
type slowLocker struct {
	unsupportedLocker
	free bool
}

func (l slowLocker) TryAcquire(context.Context, string) (bool, error) { return l.free, nil }

func (slowLocker) Release(ctx context.Context, _ string) error {
	return pause(ctx, 10*time.Millisecond)
}

func TestWorkerCountsOnlyCyclesInWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		w := window{now.Add(25 * time.Millisecond).UnixNano(), now.Add(55 * time.Millisecond).UnixNano()}
		if _, err := cycleDuring(t.Context(), slowLocker{}, w); err == nil {
			t.Error("no error for a rejected acquire")
		}
		if got, err := cycleDuring(t.Context(), slowLocker{free: true}, w); err != nil || !slices.Equal(got, []float64{10, 10, 10}) {
			t.Errorf("got %v, %v; want the cycles that finished after 30, 40 and 50 ms", got, err)
		}
	})
}
