//go:build !linux

package keepalive

import "net"

// setUserTimeout does nothing, because other systems have no such option. They take longer to
// notice.
func setUserTimeout(*net.TCPConn) {}
