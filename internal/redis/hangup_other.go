//go:build !linux

package redis

import "net"

// awaitHangup cannot detect a close without reading on this system. The gateway detects it when a write fails or
// reading resumes.
func awaitHangup(net.Conn) (closed bool) { return false }
