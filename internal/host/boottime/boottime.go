// Package boottime measures how long something took, including the time for which the machine
// was suspended, and at the rate of the machine's own oscillator.
//
// The timeout of a hold is compared with the time of another machine, so Go's clock will not do.
// It is CLOCK_MONOTONIC, which stands still while the machine is suspended, and which a time
// service may slew, that is run up to a tenth faster or slower, to correct the wall clock.
package boottime

import (
	"sync/atomic"
	"time"
)

// maxReading is how much time may pass between reading one clock and reading the other if the two
// readings are to be compared. So the results of this package are exact to twice that.
const maxReading = time.Millisecond

// began is when this process began. Clocks are compared by how far they have advanced since then.
var began = time.Now()

// Time is a point in time on this machine. The zero Time is long ago.
type Time struct {
	ran       time.Duration // see Raw; more by longAgo
	suspended time.Duration // for how long the machine had been suspended since this process began
}

const longAgo = 1 << 61 // some seventy years

// Now returns the current time.
func Now() Time {
	ran := time.Since(began)
	if isVirtual(ran) {
		return Time{ran: longAgo + virtual(ran)}
	}
	return Time{longAgo + ran - slewed(ran), suspended()}
}

// Raw returns the time since some fixed point, which is never slewed. It stands still while the
// machine is suspended. A call costs little more than [time.Since].
func Raw() time.Duration {
	ran := time.Since(began)
	if isVirtual(ran) {
		return virtual(ran)
	}
	return ran - slewed(ran)
}

// Elapsed returns the time since t.
func (t Time) Elapsed() time.Duration { return Now().Sub(t) }

// Sub returns how much later t was than before.
func (t Time) Sub(before Time) time.Duration {
	return t.ran - before.ran + t.suspended - before.suspended
}

// Suspended returns for how long the machine was suspended since t.
func (t Time) Suspended() time.Duration { return Now().SuspendedSince(t) }

// SuspendedSince returns for how long the machine was suspended between an earlier time and t.
func (t Time) SuspendedSince(before Time) time.Duration {
	if d := t.suspended - before.suspended; d > 2*maxReading {
		return d
	}
	return 0
}

// Until returns how long it is until d has passed since t.
func (t Time) Until(d time.Duration) time.Duration { return d - t.Elapsed() }

// isVirtual reports whether time is that of testing/synctest, which has nothing to do with the
// machine's clocks. It begins in the year 2000, so before this process.
func isVirtual(ran time.Duration) bool { return ran < 0 }

// slewSlow is by how many millionths virtual time runs slower than the simulated machine's own rate.
var slewSlow atomic.Int64

// SlewSlow simulates, in virtual time, a machine whose clock is slewed: Go's clock and timers run
// slower by so many millionths than [Raw]. It is for tests, which call it before [Now].
func SlewSlow(millionths int64) { slewSlow.Store(millionths) }

func virtual(ran time.Duration) time.Duration {
	return ran + ran/1e6*time.Duration(slewSlow.Load())
}
