package child

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// dieWithParent makes the kernel kill the command when this process dies. That covers neither the
// command's children nor setuid programs.
func dieWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }

// adoptOrphans makes this process the parent of the processes that the command leaves behind, so that
// it can reap them. In a container, no other process may do so.
func adoptOrphans() {
	// On failure, init adopts them as usual.
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
}
