package hangup

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// Detect reports whether the peer has closed the socket. It does not block.
func Detect(socket net.Conn) (closed bool) {
	if raw := rawConn(socket); raw != nil {
		_ = raw.Control(func(fd uintptr) { closed = poll(fd) }) // it fails if this side has closed the socket
	}
	return closed
}

// Await waits until the peer closes the socket or the read deadline passes. It reports whether the peer has closed it.
func Await(socket net.Conn) (closed bool) {
	raw := rawConn(socket)
	if raw == nil {
		return false
	}
	// Read calls the function again after each event on the socket. It fails if the deadline has passed or this side
	// has closed the socket.
	_ = raw.Read(func(fd uintptr) bool {
		closed = poll(fd)
		return closed
	})
	return closed
}

// rawConn returns nil if conn is not a socket.
func rawConn(conn net.Conn) syscall.RawConn {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return nil
	}
	return raw
}

func poll(fd uintptr) (closed bool) {
	for {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
		if err != unix.EINTR {
			return err == nil && n > 0
		}
	}
}
