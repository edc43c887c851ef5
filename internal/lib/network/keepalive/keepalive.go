// Package keepalive detects dead peers on TCP connections.
package keepalive

import (
	"net"
	"time"
)

// userTimeout is how long sent data may stay unacknowledged (TCP_USER_TIMEOUT). gRPC sets the
// same option on connections that it sees as a [net.TCPConn].
const userTimeout = 10 * time.Second

// Enable makes reads and writes fail about eight seconds after the peer disappears silently, as in a
// power failure. With the system's defaults, that takes minutes. It matters most while a follower
// receives a snapshot: raft's main loop reads it, and the follower cannot vote until that read returns.
func Enable(conn net.Conn) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return
	}
	// It fails only if the connection is closed already.
	_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: 3 * time.Second, Interval: time.Second, Count: 5})
	setUserTimeout(tcp)
}
