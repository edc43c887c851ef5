//go:build unix

package process

import (
	"errors"
	"syscall"
)

// hasEnded avoids os.FindProcess, because a seccomp filter may end the program at its newer system calls.
func hasEnded(pid int) bool { return errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) }
