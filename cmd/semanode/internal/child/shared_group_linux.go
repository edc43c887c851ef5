package child

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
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
	pid, group := os.Getpid(), unix.Getpgrp()
	if session, err := unix.Getsid(0); err != nil || session == pid || group == pid && alone {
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

// process describes a process as /proc does.
type process struct {
	pid, parent, group int
	ended              bool
	began              uint64 // start time; together with pid it identifies a process even if the pid is reused
}

func readProcess(pid int) (p process, ok bool) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return p, false
	}
	text := string(stat) // PID (NAME) STATE PARENT GROUP ..., where NAME may contain any character
	fields := strings.Fields(text[strings.LastIndexByte(text, ')')+1:])
	if len(fields) < 20 {
		return p, false
	}
	p = process{pid: pid, ended: strings.Contains("ZXx", fields[0])}
	_, err = fmt.Sscan(fields[1]+" "+fields[2]+" "+fields[19], &p.parent, &p.group, &p.began)
	return p, err == nil
}

// groupMembers returns the descendants of this process that are in one of the groups. It omits zombies
// that another process must reap. An orphan becomes a child of this process (see [adoptOrphans]), so it
// remains a descendant.
func groupMembers(groups ...int) (all []process) {
	proc, err := os.Open("/proc")
	if err != nil {
		return nil
	}
	defer proc.Close()
	names, _ := proc.Readdirnames(-1)
	children := map[int][]process{}
	for _, name := range names {
		if pid, err := strconv.Atoi(name); err == nil {
			if p, ok := readProcess(pid); ok {
				children[p.parent] = append(children[p.parent], p)
			}
		}
	}
	next := children[os.Getpid()]
	for len(next) > 0 {
		p := next[0]
		next = append(next[1:], children[p.pid]...)
		if slices.Contains(groups, p.group) && (!p.ended || p.parent == os.Getpid()) {
			all = append(all, p)
		}
	}
	return all
}

// send signals the process, unless its pid has been reused since.
func (p process) send(sig syscall.Signal) {
	fd, err := unix.PidfdOpen(p.pid, 0)
	if err != nil { // the process is gone, or the kernel is older than 5.3
		if err == unix.ENOSYS {
			_ = unix.Kill(p.pid, sig)
		}
		return
	}
	defer unix.Close(fd)
	if now, ok := readProcess(p.pid); ok && now.began == p.began {
		_ = unix.PidfdSendSignal(fd, sig, nil, 0)
	}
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
