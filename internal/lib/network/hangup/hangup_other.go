//go:build !linux

package hangup

import "net"

// Detect reports whether the peer has closed the socket. It does not block.
func Detect(net.Conn) (closed bool) { return false }

// Await waits until the peer closes the socket or the read deadline passes. On this system it returns at once.
func Await(net.Conn) (closed bool) { return false }
