package rediscmd

import (
	"errors"
	"syscall"
)

// restrictSocket sets the permissions of a socket before it is bound. Otherwise a permissive umask would
// let other users connect until the file's mode is set.
func restrictSocket(_, _ string, c syscall.RawConn) error {
	var chmodErr error
	err := c.Control(func(fd uintptr) { chmodErr = syscall.Fchmod(int(fd), uint32(ownerOnly)) })
	return errors.Join(err, chmodErr)
}
