package retry

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestBackoffIsRandomAndDoubles(t *testing.T) {
	var longest [8]time.Duration
	shortest := time.Hour
	for range 1000 {
		b := Backoff{Base: 25 * time.Millisecond, Max: time.Second}
		for i := range longest {
			d := b.Next()
			if longest[i] = max(longest[i], d); i == len(longest)-1 {
				shortest = min(shortest, d)
			}
		}
	}
	for i, got := range longest {
		if limit := min(25*time.Millisecond<<i, time.Second); got > limit || got < limit*3/4 {
			t.Errorf("the longest delay %d is %v, want nearly %v", i, got, limit)
		}
	}
	if shortest > time.Second/4 {
		t.Errorf("the last delay is at least %v, want it spread from 0", shortest)
	}
}

func TestBackoffRestartsAfterAUsefulWait(t *testing.T) {
	b := Backoff{Base: time.Nanosecond, Max: time.Hour}
	b.AtLeast(time.Hour)
	if b.Waited(minUsefulWait - 1); b.Next() <= b.Base {
		t.Error("a wait that failed at once restarted the backoff")
	}
	if b.Waited(minUsefulWait); b.Next() > b.Base {
		t.Error("a useful wait did not restart the backoff")
	}
}

// sleepAll starts n retries without a backoff. Each calls then when it is admitted.
func sleepAll(ctx context.Context, b *Budget, n int, then func()) (wait func()) {
	var wg sync.WaitGroup
	for range n {
		wg.Go(func() {
			b.Sleep(ctx, nil, 0, time.Second)
			then()
		})
	}
	return wg.Wait
}

func TestBudgetDelaysExcessRetriesWithinTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var admitted atomic.Int64
		began := time.Now()
		wait := sleepAll(t.Context(), NewBudget(), 1000, func() { admitted.Add(1) })
		if synctest.Wait(); admitted.Load() != burst {
			t.Errorf("%d retries started at once, want %d", admitted.Load(), burst)
		}
		if time.Sleep(490 * time.Millisecond); admitted.Load() != burst+9 {
			t.Errorf("%d retries started in 490 ms, want %d", admitted.Load(), burst+9)
		}
		if wait(); time.Since(began) > time.Second {
			t.Errorf("the last retry started after %v, want at most 1s", time.Since(began))
		}
	})
}

func TestBudgetDoublesWithEachSuccessfulRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget()
		began := time.Now()
		sleepAll(t.Context(), b, 1000, func() {
			time.Sleep(time.Millisecond)
			b.Succeeded()
		})()
		if took := time.Since(began); took > 10*time.Millisecond {
			t.Errorf("1,000 retries with a round trip of 1 ms took %v", took)
		}
	})
}

func TestSleepEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		began := time.Now()
		if sleepAll(ctx, NewBudget(), 100, func() {})(); time.Since(began) != time.Millisecond {
			t.Errorf("returned after %v, want 1ms", time.Since(began))
		}
	})
}

func TestBacklogNeedsConsecutiveSlowCallsAndEndsWithThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s SlowCalls
		calls := func(n int, took time.Duration) time.Duration {
			time.Sleep(took)
			for range n {
				s.Observe(took)
			}
			return s.Backlog()
		}
		if got := calls(100, time.Second); got != 0 {
			t.Errorf("after one stall of many calls: backlog %v, want 0", got)
		}
		if got := calls(1, time.Second); got != 3*time.Second {
			t.Errorf("after another slow call: backlog %v, want 3s", got)
		}
		if got := calls(1, time.Millisecond); got != 3*time.Second {
			t.Errorf("after one fast call: backlog %v, want 3s", got)
		}
		if time.Sleep(4 * time.Second); s.Backlog() != 0 {
			t.Errorf("after 4 s without slow calls: backlog %v, want 0", s.Backlog())
		}
	})
}
