package child

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// dieWithParent makes the kernel kill the command when this process dies. That covers neither the
// command's children nor setuid programs.
func dieWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }

// A tripwire makes the kernel kill a process or a whole group as soon as the last process that has the tripwire open
// exits. It thus works even if the watchdog is killed too, and it cannot hit a process that reuses the ID.
//
// It is a pipe that carries no data. When one end is closed, the kernel notifies the owner of the other end, and the
// signal for that is set to SIGKILL.
type tripwire []int

// newTripwire returns a tripwire that is not armed yet, or nil if this process has too many open files.
func newTripwire() tripwire {
	ends, _ := newPipe()
	return ends
}

// arm sets the target, which is a pid or a negated group ID. If a sandbox does not support that, only the watchdog
// remains.
func (t tripwire) arm(target int) {
	for _, fd := range t { // either end may be closed first
		for _, set := range [][2]int{{unix.F_SETSIG, int(unix.SIGKILL)}, {unix.F_SETOWN, target}, {unix.F_SETFL, unix.O_ASYNC}} {
			if _, err := unix.FcntlInt(uintptr(fd), set[0], set[1]); err != nil {
				return
			}
		}
	}
}

// hasChildren reports whether this process has a child, even one that /proc does not show.
func hasChildren() bool {
	return unix.Waitid(unix.P_ALL, 0, nil, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil) != unix.ECHILD
}

// adoptsOrphans reports whether [adoptOrphans] is implemented.
const adoptsOrphans = true

// adoptOrphans makes this process the parent of the processes that the command leaves behind, so that
// it can reap them. In a container, no other process may do so.
func adoptOrphans() {
	// On failure, init adopts them as usual.
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
}
