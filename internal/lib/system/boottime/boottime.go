// Package boottime measures elapsed time at the rate of the hardware oscillator, including time during
// which the machine was suspended.
//
// Go's clock is unsuitable for TTLs, which are compared with the time on another machine. It is
// CLOCK_MONOTONIC, which stops during a suspension, and which NTP may slew (speed up or slow down) by
// up to 10% to correct the wall clock.
package boottime

import (
	"sync/atomic"
	"time"
)

// maxReading is the longest gap allowed between readings of two clocks that are compared. The results
// of this package are accurate to twice this value.
const maxReading = time.Millisecond

// processStart is when this process started. Clocks are compared by how far they have advanced since
// then.
var processStart = time.Now()

// Time is a point in time on this machine. The zero Time is far in the past.
type Time struct {
	elapsed   time.Duration // the result of Raw, plus longAgo
	suspended time.Duration // total suspension since the process started
}

const longAgo = 1 << 61 // about 70 years

// Now returns the current time.
func Now() Time {
	elapsed := time.Since(processStart)
	if isVirtual(elapsed) {
		return Time{elapsed: longAgo + virtual(elapsed)}
	}
	return Time{longAgo + elapsed - slewed(elapsed), suspended()}
}

// Raw returns the time since an arbitrary fixed point. It is never slewed, and it stops while the
// machine is suspended. A call costs little more than [time.Since].
func Raw() time.Duration {
	elapsed := time.Since(processStart)
	if isVirtual(elapsed) {
		return virtual(elapsed)
	}
	return elapsed - slewed(elapsed)
}

// Elapsed returns the time since t.
func (t Time) Elapsed() time.Duration { return Now().Sub(t) }

// Sub returns the time from before to t.
func (t Time) Sub(before Time) time.Duration {
	return t.elapsed - before.elapsed + t.suspended - before.suspended
}

// SuspendedSince returns how long the machine was suspended between before and t.
func (t Time) SuspendedSince(before Time) time.Duration {
	if d := t.suspended - before.suspended; d > 2*maxReading {
		return d
	}
	return 0
}

// Until returns the time that remains until d after t.
func (t Time) Until(d time.Duration) time.Duration { return d - t.Elapsed() }

// isVirtual reports whether the caller runs in a testing/synctest bubble, whose time is unrelated to
// the machine's clocks. Virtual time starts in the year 2000, before this process.
func isVirtual(elapsed time.Duration) bool { return elapsed < 0 }

// slewSlow is the simulated slew in parts per million. See SlewSlow.
var slewSlow atomic.Int64

// SlewSlow simulates a slewed clock in virtual time: Go's clock and timers run slower than [Raw] by the
// given parts per million. It is for tests, which must call it before [Now].
func SlewSlow(ppm int64) { slewSlow.Store(ppm) }

func virtual(elapsed time.Duration) time.Duration {
	return elapsed + elapsed/1e6*time.Duration(slewSlow.Load())
}
