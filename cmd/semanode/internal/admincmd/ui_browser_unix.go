//go:build unix

package admincmd

import (
	"os/exec"
	"syscall"
)

// detach starts cmd in its own process group, so that it does not receive the terminal's signals.
func detach(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} }
