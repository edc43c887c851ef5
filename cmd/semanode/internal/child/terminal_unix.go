//go:build unix

package child

import (
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// terminal is the controlling terminal of this process, if any. It belongs to one process group at a
// time, the foreground group, which may read from it and receives Ctrl-C and Ctrl-Z.
type terminal struct{ fd int } // -1 if there is none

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

// InForeground reports whether Ctrl-C reaches this process.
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

// give passes the terminal from one group to another. It does nothing if a third group, such as a
// shell's, has taken the terminal in the meantime.
func (t terminal) give(from, to int) {
	if t.belongsTo(from) {
		t.set(to)
	}
}

func (t terminal) set(group int) {
	_ = unix.IoctlSetPointerInt(t.fd, unix.TIOCSPGRP, group) // if it fails, the shell restores the terminal itself
}

// allowChanges lets this process change the foreground group while it is in the background. Call it
// only after starting the command, which would otherwise inherit the ignored SIGTTOU.
func (t terminal) allowChanges() {
	if t.fd >= 0 {
		signal.Ignore(syscall.SIGTTOU)
	}
}

// handleSuspended is called when a signal has suspended the command.
func (g *group) handleSuspended(by syscall.Signal) {
	g.updateWatchdog()
	switch {
	case g.stopping():
	case g.shared != 0 && (by == syscall.SIGTSTP || by == syscall.SIGTTIN || by == syscall.SIGTTOU):
		g.suspendShared(by)
	// The command started in the background and now needs the terminal.
	case (by == syscall.SIGTTIN || by == syscall.SIGTTOU) && g.terminal.isOurs():
		g.terminal.give(unix.Getpgrp(), g.pid)
		g.signal(syscall.SIGCONT)
	case by == syscall.SIGTSTP || by == syscall.SIGTTIN || by == syscall.SIGTTOU:
		g.suspend(by)
	}
	// SIGSTOP needs no action: its sender is responsible for resuming the command.
}

// suspend suspends the command's group and this process until a shell resumes them. If the lock is lost
// in the meantime, the command is stopped instead of resumed.
func (g *group) suspend(by syscall.Signal) {
	g.signal(syscall.SIGSTOP) // includes processes that ignored Ctrl-Z
	had := g.terminal.belongsTo(g.pid)
	g.terminal.give(g.pid, unix.Getpgrp())
	suspendProcess(0, by) // suspends the whole job, as Ctrl-Z does
	if g.mustStop() {
		g.stopLost()
		return
	}
	if had {
		g.terminal.give(unix.Getpgrp(), g.pid)
	}
	g.signal(syscall.SIGCONT)
}

// mustStop reports whether the lock was lost, or the wind-down began, while this process was suspended.
func (g *group) mustStop() bool {
	return g.lease.Context().Err() != nil || g.watchdog.fired() || time.Until(g.lease.Deadline()) < g.WindDown
}

// suspendShared is suspend for a command that shares its group. A shell resumes the whole group at
// once, but the command must not continue after the lock is lost. So this process sets a timer that
// resumes it in time to stop the command.
func (g *group) suspendShared(by syscall.Signal) {
	g.signal(syscall.SIGSTOP)
	if g.mustStop() {
		g.stopLost()
		return
	}
	// If a timer fires before the suspension, the kernel may discard its signal and not repeat it, so there are two.
	wait := max(0, time.Until(g.lease.Deadline())-g.WindDown)
	for _, d := range []time.Duration{wait, wait + g.grace()} {
		if undo, err := wakeAfter(d); err == nil {
			defer undo()
		}
	}
	if err := unix.Setpgid(0, g.shared); err != nil { // the group is empty, so a shell has nothing to resume
		g.signal(syscall.SIGCONT)
		return
	}
	resumed := suspendProcess(unix.Getpid(), by)
	if g.mustStop() {
		g.stopLost()
	} else if !resumed {
		_ = unix.Kill(0, syscall.SIGCONT) // the calling script was suspended too
	}
	if release, err := leaveGroup(); err == nil {
		release()
	}
}
