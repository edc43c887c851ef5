// Package retry paces retries, so that they cannot multiply the load on a cluster that is down or overloaded. A
// [Backoff] spaces the tries of one call, and a [Budget] limits those of all calls together. [SlowCalls]
// avoids retries by extending timeouts.
package retry

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"
)

// A Backoff produces the delays between the tries of one call. Each is random, so that calls that failed together do
// not retry together. Their upper limit starts at Base and doubles until it reaches Max.
type Backoff struct {
	Base, Max time.Duration

	limit time.Duration // of the next delay; 0 stands for Base
}

// Next returns the delay before the next try.
func (b *Backoff) Next() time.Duration {
	limit := max(b.limit, b.Base)
	b.limit = min(2*limit, b.Max)
	return rand.N(limit + 1)
}

// AtLeast raises the upper limit of the next delay to d, even beyond Max.
func (b *Backoff) AtLeast(d time.Duration) { b.limit = max(b.limit, d) }

// minUsefulWait is how long a try of a wait must last to count as progress.
const minUsefulWait = 250 * time.Millisecond

// Waited records how long a node kept a wait before the try failed. After a useful try the delays start again at
// Base, or they would grow with every leader change during a long wait.
func (b *Backoff) Waited(d time.Duration) {
	if d >= minUsefulWait {
		b.limit = 0
	}
}

const (
	// burst is the number of retries that may start at once, and the most credits that are kept.
	burst = 20
	// interval is the time between further retries.
	interval = time.Second / burst
)

// A Budget admits 20 retries per second, and two more for each retry that succeeds. In an outage, a few calls thus
// test the cluster for all. Once they succeed, the number of retries doubles with every round trip, as in TCP's slow
// start.
//
// A retry beyond the budget is delayed but not rejected, so that every call keeps its bound on recovery time. A Budget
// is safe for concurrent use.
type Budget struct {
	credits chan struct{}

	mu       sync.Mutex
	nextSlot time.Time
}

// NewBudget returns a full Budget.
func NewBudget() *Budget { return &Budget{credits: make(chan struct{}, burst)} }

// Succeeded records that a retry got its response.
func (b *Budget) Succeeded() {
	for range 2 {
		select {
		case b.credits <- struct{}{}:
		default:
		}
	}
}

// Sleep waits for the backoff delay, and then until the budget admits a retry. In all it takes at most a random time
// between half of longest and longest, unless delay exceeds that. It returns early if ctx is done or stop is closed.
//
// A nil Budget admits every retry.
func (b *Budget) Sleep(ctx context.Context, stop <-chan struct{}, delay, longest time.Duration) {
	sleep := func(d time.Duration, credits <-chan struct{}) (elapsed bool) {
		select {
		case <-time.After(d):
			return true
		case <-credits:
		case <-ctx.Done():
		case <-stop:
		}
		return false
	}
	if delay > 0 && !sleep(delay, nil) {
		return
	}
	if b == nil {
		return
	}
	if wait := b.reserve(longest - rand.N(longest/2+1) - delay); wait > 0 {
		sleep(wait, b.credits)
	}
}

// reserve takes the next free slot and returns the time until it begins. If that exceeds limit, it takes none and
// returns limit.
func (b *Budget) reserve(limit time.Duration) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	if earliest := now.Add(-(burst - 1) * interval); b.nextSlot.Before(earliest) {
		b.nextSlot = earliest
	}
	wait := b.nextSlot.Sub(now)
	if wait > max(limit, 0) {
		return limit
	}
	b.nextSlot = b.nextSlot.Add(interval)
	return wait
}
