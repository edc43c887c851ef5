//go:build !linux

package boottime

import "time"

// slewed is not known here.
func slewed(time.Duration) time.Duration { return 0 }

// suspended is not known here.
func suspended() time.Duration { return 0 }
