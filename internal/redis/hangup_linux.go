package redis

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// awaitHangup waits, without reading, until the peer closes the socket or the read deadline passes. It reports whether
// the peer has closed it.
func awaitHangup(socket net.Conn) (closed bool) {
	withFD, ok := socket.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := withFD.SyscallConn()
	if err != nil {
		return false
	}
	// Read calls the function again after each event on the socket. It fails if the deadline has passed or the gateway
	// has closed the socket.
	_ = raw.Read(func(fd uintptr) bool {
		for {
			n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
			if err != unix.EINTR {
				closed = err == nil && n > 0
				return closed
			}
		}
	})
	return closed
}
