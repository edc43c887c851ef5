//go:build !linux && !darwin

package boottime

import "time"

// slewed returns 0, because this system does not report the slew.
func slewed(time.Duration) time.Duration { return 0 }

// suspended returns 0, because suspensions are detected only on Linux and macOS.
func suspended() time.Duration { return 0 }
