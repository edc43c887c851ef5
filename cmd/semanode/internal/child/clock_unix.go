//go:build unix && !netbsd

package child

import "golang.org/x/sys/unix"

const clockMonotonic = unix.CLOCK_MONOTONIC
