//go:build linux || darwin

package boottime

import (
	"sync/atomic"
	"time"
)

// The clocks' readings when the process started.
var rawStart, bootStart = gettime(clockRaw), gettime(clockBoottime)

// clockOffset records how far Go's clock was ahead of clockRaw at one point in time.
type clockOffset struct{ at, ahead time.Duration }

var lastOffset atomic.Pointer[clockOffset]

// slewed returns how far Go's clock is ahead of clockRaw. elapsed is the time since the
// process started. To save system calls, it compares the clocks at most once per maxReading, during
// which they can drift apart by only a tenth of that.
func slewed(elapsed time.Duration) time.Duration {
	if c := lastOffset.Load(); c != nil && elapsed-c.at < maxReading {
		return c.ahead
	}
	at, raw := readBoth(clockRaw)
	c := &clockOffset{at, at - (raw - rawStart)}
	lastOffset.Store(c)
	return c.ahead
}

// lastSuspended is the last result of suspended, in nanoseconds.
var lastSuspended atomic.Int64

// suspended returns how long the machine has been suspended since the process started. That is how far
// clockBoottime is ahead of Go's clock, because both are slewed alike. The clocks cannot be read
// simultaneously, so a change of up to twice maxReading is treated as noise and leaves the result
// unchanged.
func suspended() time.Duration {
	for {
		last := lastSuspended.Load() // load before reading the clocks, so that the result never decreases
		at, boot := readBoth(clockBoottime)
		now := boot - bootStart - at
		if d := now - time.Duration(last); d > -2*maxReading && d < 2*maxReading {
			return time.Duration(last)
		}
		if lastSuspended.CompareAndSwap(last, int64(now)) {
			return now
		}
	}
}

// readBoth reads Go's clock and the given one. It retries if the thread was descheduled between the
// readings.
func readBoth(clock uintptr) (elapsed, other time.Duration) {
	for before := time.Since(processStart); ; before = elapsed {
		other = gettime(clock)
		if elapsed = time.Since(processStart); elapsed-before <= maxReading {
			return elapsed, other
		}
	}
}
