//go:build unix

package admincmd

import (
	"os/exec"
	"syscall"
)

// ownGroup keeps the signals of the terminal from a command.
func ownGroup(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} }
