//go:build unix

package lockcmd

import (
	"os"

	"golang.org/x/sys/unix"
)

// readerGone reports whether file is a pipe whose reader has gone.
func readerGone(file *os.File) bool {
	// macOS reports a hangup only together with an event that was requested.
	state := []unix.PollFd{{Fd: int32(file.Fd()), Events: unix.POLLOUT}}
	n, err := unix.Poll(state, 0)
	return err == nil && n > 0 && state[0].Revents&(unix.POLLERR|unix.POLLHUP) != 0
}
