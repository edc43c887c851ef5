//go:build !windows

package errno

import "syscall"

// equivalents is empty, because this system returns the constants of package syscall.
var equivalents map[syscall.Errno][]syscall.Errno
