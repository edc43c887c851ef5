//go:build !linux

package rediscmd

import "syscall"

// restrictSocket does nothing, because only Linux gives an unbound socket permissions. The umask applies
// until the file's mode is set.
func restrictSocket(_, _ string, _ syscall.RawConn) error { return nil }
