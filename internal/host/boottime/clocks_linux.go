package boottime

import (
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

// See clock_gettime(2). Go reads only CLOCK_MONOTONIC without a system call.
const (
	clockRaw      = 4
	clockBoottime = 7
)

// What the clocks showed when this process began.
var rawBegan, bootBegan = gettime(clockRaw), gettime(clockBoottime)

// clockOffset is how far Go's clock was ahead of CLOCK_MONOTONIC_RAW when the two were compared.
type clockOffset struct{ at, ahead time.Duration }

var lastOffset atomic.Pointer[clockOffset]

// slewed returns how far Go's clock is ahead of CLOCK_MONOTONIC_RAW at a time that is given since
// this process began. To save system calls the clocks are compared once in maxReading at most:
// within that time they cannot drift apart by more than a tenth of it.
func slewed(ran time.Duration) time.Duration {
	if c := lastOffset.Load(); c != nil && ran-c.at < maxReading {
		return c.ahead
	}
	at, raw := readBoth(clockRaw)
	c := &clockOffset{at, at - (raw - rawBegan)}
	lastOffset.Store(c)
	return c.ahead
}

// lastSuspended is the last result of suspended, in nanoseconds.
var lastSuspended atomic.Int64

// suspended returns for how long the machine was suspended since this process began: that is how
// far CLOCK_BOOTTIME is ahead of Go's clock, as both are slewed alike. The two are read one after the
// other, so a difference of up to twice maxReading is no suspension, and the result stays the same.
func suspended() time.Duration {
	for {
		last := lastSuspended.Load() // before the clocks are read, so that the result never falls
		at, boot := readBoth(clockBoottime)
		now := boot - bootBegan - at
		if d := now - time.Duration(last); d > -2*maxReading && d < 2*maxReading {
			return time.Duration(last)
		}
		if lastSuspended.CompareAndSwap(last, int64(now)) {
			return now
		}
	}
}

// readBoth reads Go's clock and another one. They cannot be read at once, and this thread may be
// stopped in between. If it was, both are read again.
func readBoth(clock uintptr) (ran, other time.Duration) {
	for before := time.Since(began); ; before = ran {
		other = gettime(clock)
		if ran = time.Since(began); ran-before <= maxReading {
			return ran, other
		}
	}
}

func gettime(clock uintptr) time.Duration {
	var ts syscall.Timespec
	// It cannot fail: both clocks exist since Linux 2.6.39, and ts is ours.
	_, _, _ = syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clock, uintptr(unsafe.Pointer(&ts)), 0)
	return time.Duration(ts.Nano())
}
