package boottime

import (
	"syscall"
	"time"
	"unsafe"
)

// Clock IDs from clock_gettime(2). Reading these clocks costs a system call, unlike CLOCK_MONOTONIC.
const (
	clockRaw      = 4 // CLOCK_MONOTONIC_RAW
	clockBoottime = 7 // CLOCK_BOOTTIME
)

func gettime(clock uintptr) time.Duration {
	var ts syscall.Timespec
	// This cannot fail: both clocks have existed since Linux 2.6.39, and the pointer is valid.
	_, _, _ = syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clock, uintptr(unsafe.Pointer(&ts)), 0)
	return time.Duration(ts.Nano())
}
