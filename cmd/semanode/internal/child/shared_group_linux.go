package child

import (
	"errors"
	"os"
	"os/signal"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A script or pipeline on a terminal is one process group. Its processes share the terminal and all
// receive Ctrl-C and Ctrl-Z. The command must stay in that group to be treated like the others, so it
// takes the place of this process, which moves to a group of its own. This process then cannot stop the
// command by signaling the whole group. It searches the group for its own descendants instead.
//
// A command that is alone in the foreground gets its own group, as it would from a shell. Some
// programs, such as timeout, depend on that.

// sharedGroup returns the process group that the command must stay in, or 0 if it gets its own.
func sharedGroup(alone bool) int {
	pid := os.Getpid()
	group := unix.Getpgrp()
	onlyMember := group == pid && alone
	if session, err := unix.Getsid(0); err != nil || session == pid || onlyMember {
		return 0 // there is no parent shell, or no other process in the group
	}
	return group
}

// leaveGroup moves this process to another group, so that Ctrl-C reaches the command and not this
// process. A zombie child keeps the old group in existence until release is called, so that the command
// can be started in it.
func leaveGroup() (release func(), err error) {
	zombie, err := forkZombie()
	if err != nil {
		return nil, err
	}
	release = func() { reapOne(zombie) }
	if pid := os.Getpid(); unix.Getpgrp() != pid {
		err = unix.Setpgid(0, 0)
	} else { // a group leader cannot create a new group, because the ID would be the same, so a child creates one
		var other int
		if other, err = forkZombie(); err == nil {
			err = errors.Join(unix.Setpgid(other, other), unix.Setpgid(0, other))
			reapOne(other)
		}
	}
	if err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// wakeAfter arranges for SIGCONT to resume this process after d, and then every second, until undo is
// called.
func wakeAfter(d time.Duration) (undo func(), err error) {
	event := struct { // struct sigevent
		value          uintptr
		signal, notify int32
		_              [56]byte // padding, enough for every architecture
	}{signal: int32(unix.SIGCONT)} // SIGEV_SIGNAL is 0
	var timer int32
	if _, _, errno := syscall.RawSyscall(unix.SYS_TIMER_CREATE, unix.CLOCK_BOOTTIME,
		uintptr(unsafe.Pointer(&event)), uintptr(unsafe.Pointer(&timer))); errno != 0 {
		return nil, errno
	}
	undo = func() { _, _, _ = syscall.RawSyscall(unix.SYS_TIMER_DELETE, uintptr(timer), 0, 0) }
	when := [2]unix.Timespec{unix.NsecToTimespec(int64(time.Second)), unix.NsecToTimespec(int64(max(d, time.Millisecond)))}
	if _, _, errno := syscall.RawSyscall6(unix.SYS_TIMER_SETTIME, uintptr(timer), 0, uintptr(unsafe.Pointer(&when)), 0, 0, 0); errno != 0 {
		undo()
		return nil, errno
	}
	return undo, nil
}

// suspendProcess suspends this process (target is its pid) or its group (target is 0) with the default
// action of sig, which it otherwise handles. It returns when the process is resumed. It reports false
// if the kernel ignored the signal, as it does when there is no shell to resume the process.
func suspendProcess(target int, sig syscall.Signal) bool {
	resumed := make(chan os.Signal, 1)
	signal.Notify(resumed, syscall.SIGCONT)
	defer signal.Stop(resumed)
	var byDefault, was action
	sigaction(sig, &byDefault, &was)
	defer sigaction(sig, &was, nil)
	_ = unix.Kill(target, sig)
	for range 2 { // the first timer may expire during the suspension and be selected before the signal
		select {
		case <-resumed:
			return true
		case <-time.After(100 * time.Millisecond):
		}
	}
	return false
}
