package child

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// dieWithParent makes the kernel kill the command when this process dies. That covers neither the
// command's children nor programs that run as another user (setuid).
func dieWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }

// adoptOrphans makes this process the parent of processes that the command leaves behind, so that
// it notices their end. In a container there may be no other process that does.
func adoptOrphans() {
	// If it fails, the first process of the system adopts them, as usual.
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
}
