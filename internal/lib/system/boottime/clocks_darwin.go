package boottime

import (
	"time"

	"golang.org/x/sys/unix"
)

// macOS slews neither these clocks nor Go's. Unlike on Linux, CLOCK_MONOTONIC_RAW advances during a suspension.
const clockRaw, clockBoottime = unix.CLOCK_UPTIME_RAW, unix.CLOCK_MONOTONIC_RAW

func gettime(clock uintptr) time.Duration {
	var ts unix.Timespec
	_ = unix.ClockGettime(int32(clock), &ts) // cannot fail: both clocks have existed since macOS 10.12
	return time.Duration(ts.Nano())
}
