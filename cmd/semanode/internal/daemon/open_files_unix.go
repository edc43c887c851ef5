//go:build unix

package daemon

import "syscall"

// openFileLimit returns how many files and connections the process may have open. The Go runtime has
// already raised the soft limit to the hard one.
func openFileLimit() (limit uint64, known bool) {
	var l syscall.Rlimit
	err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l)
	return uint64(l.Cur), err == nil // signed on some systems
}
