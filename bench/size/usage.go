//go:build linux

package main

import (
	"syscall"
	"time"
)

// ownCPUTime returns the CPU time that this process has used so far.
func ownCPUTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // cannot fail
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
