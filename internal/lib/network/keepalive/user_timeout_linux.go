package keepalive

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// setUserTimeout sets the time limit for acknowledgements. It is needed in addition to keepalive,
// which sends no probes while sent data is not acknowledged.
func setUserTimeout(conn *net.TCPConn) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return // closed already
	}
	_ = raw.Control(func(fd uintptr) { // without this option, the system takes longer to notice
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(userTimeout/time.Millisecond))
	})
}
