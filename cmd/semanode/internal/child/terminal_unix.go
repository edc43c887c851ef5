//go:build unix

package child

import (
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// terminal is the controlling terminal of this process, if there is one. It belongs to one process
// group at a time, which may read from it and gets the signals of Ctrl-C and Ctrl-Z.
type terminal struct{ fd int } // -1: there is none

func openTerminal() terminal {
	fd, err := unix.Open("/dev/tty", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NOCTTY, 0)
	if err != nil {
		return terminal{-1}
	}
	return terminal{fd}
}

func (t terminal) close() {
	if t.fd >= 0 {
		_ = unix.Close(t.fd)
	}
}

// isTerminal reports whether a file is the controlling terminal.
func isTerminal(fd uintptr) bool {
	_, err := unix.IoctlGetInt(int(fd), unix.TIOCGPGRP)
	return err == nil
}

// isOurs reports whether the terminal belongs to this process's group.
func (t terminal) isOurs() bool { return t.belongsTo(unix.Getpgrp()) }

// inForeground reports whether Ctrl-C reaches this process.
func InForeground() bool {
	t := openTerminal()
	defer t.close()
	return t.isOurs()
}

func (t terminal) belongsTo(group int) bool {
	if t.fd < 0 {
		return false
	}
	now, err := unix.IoctlGetInt(t.fd, unix.TIOCGPGRP)
	return err == nil && now == group
}

// give passes the terminal from one group to another. If it belongs to a third group by now, for
// example because of a shell, it stays there.
func (t terminal) give(from, to int) {
	if t.belongsTo(from) {
		t.set(to)
	}
}

func (t terminal) set(group int) {
	_ = unix.IoctlSetPointerInt(t.fd, unix.TIOCSPGRP, group) // if it fails, the shell restores the terminal itself
}

// allowChanges lets this process pass on the terminal while it belongs to another group. It must be
// called after the command was started, which would inherit the setting.
func (t terminal) allowChanges() {
	if t.fd >= 0 {
		signal.Ignore(syscall.SIGTTOU)
	}
}

// stopped is called when a signal has suspended the command.
func (g *group) stopped(by syscall.Signal) {
	switch {
	case g.stopping():
	case g.shared != 0 && (by == syscall.SIGTSTP || by == syscall.SIGTTIN || by == syscall.SIGTTOU):
		g.suspendShared(by)
	case (by == syscall.SIGTTIN || by == syscall.SIGTTOU) && g.terminal.isOurs(): // it was started without the terminal, and needs it now
		g.terminal.give(unix.Getpgrp(), g.pid)
		g.signal(syscall.SIGCONT)
	case by == syscall.SIGTSTP || by == syscall.SIGTTIN || by == syscall.SIGTTOU:
		g.suspend(by)
	}
	// After a SIGSTOP, wait: whoever has sent it will also resume the command.
}

// suspend suspends this process and the whole group, for a shell to resume them. If the hold ends
// meanwhile, the command is never resumed.
func (g *group) suspend(by syscall.Signal) {
	g.signal(syscall.SIGSTOP) // also processes of the group that ignored Ctrl-Z
	had := g.terminal.belongsTo(g.pid)
	g.terminal.give(g.pid, unix.Getpgrp())
	stopLike(0, by) // suspends the whole job, as Ctrl-Z does
	if g.overdue() {
		g.stopLost()
		return
	}
	if had {
		g.terminal.give(unix.Getpgrp(), g.pid)
	}
	g.signal(syscall.SIGCONT)
}

// overdue reports whether the command should have been told to stop while this process was suspended.
func (g *group) overdue() bool {
	return g.hold.Context().Err() != nil || time.Until(g.hold.Deadline()) < g.WindDown
}

// suspendShared is suspend for a command that shares its group with others. A shell resumes them all at
// once, but the command must not go on if its hold has ended. So this process wakes up in time to stop
// it.
func (g *group) suspendShared(by syscall.Signal) {
	g.signal(syscall.SIGSTOP)
	undo, err := wakeAfter(time.Until(g.hold.Deadline()) - g.WindDown)
	if err == nil {
		defer undo()
	}
	if err := unix.Setpgid(0, g.shared); err != nil { // the group has no other process left that could be resumed
		g.signal(syscall.SIGCONT)
		return
	}
	resumed := stopLike(unix.Getpid(), by)
	if g.overdue() {
		g.stopLost()
	} else if !resumed {
		_ = unix.Kill(0, syscall.SIGCONT) // the script that called this process was suspended, too
	}
	if settled, err := leaveGroup(); err == nil {
		settled()
	}
}
