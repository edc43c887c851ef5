//go:build !linux

package boottime

import "time"

// slewed returns 0, because only Linux reports the slew.
func slewed(time.Duration) time.Duration { return 0 }

// suspended returns 0, because suspensions are detected only on Linux.
func suspended() time.Duration { return 0 }
