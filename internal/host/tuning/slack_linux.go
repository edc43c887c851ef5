package tuning

import (
	"os"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// timerSlack is what [TimerSlack] asks for, in nanoseconds.
const timerSlack = 1_000_000

// restartedEnv is set in the environment of a process that has restarted itself for the timer
// slack. It keeps the process from doing so forever where the slack does not survive an exec.
const restartedEnv = "_SEMANODE_EXECED"

// TimerSlack allows timers of the process to be a millisecond late. For that it may have to restart
// the program, in the same process and with the same arguments; then it does not return. So call it
// before there is anything to lose. If the slack cannot be set, nothing changes.
//
// While there is work, a thread of Go's runtime (sysmon) looks every 20 µs whether a goroutine is
// blocked in a system call, and then gives its processor to other goroutines. A node with a single
// processor loses it that way at every sync of the log, and gets it back afterwards; and the
// looking alone takes a seventh of what a small entry costs. With late timers the thread looks less
// often, so a node keeps its processor during the sync of a quick disk, and waits for a slow one no
// longer than the slack.
//
// Timer slack belongs to a thread (prctl(2), PR_SET_TIMERSLACK) and is inherited by the threads
// that it starts. Go's runtime starts its threads before main runs, so the program has to be
// started again by a thread that has the slack.
func TimerSlack() {
	if os.Getenv(restartedEnv) != "" {
		_ = os.Unsetenv(restartedEnv) // never fails
		return
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	before, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil || before >= timerSlack || unix.Prctl(unix.PR_SET_TIMERSLACK, timerSlack, 0, 0, 0) != nil {
		return
	}
	restart()
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(before), 0, 0, 0)
}

// restart runs the program again in this process. It returns only if that fails, because the
// program's file is gone, or the process may not start any.
func restart() {
	program, err := os.Executable()
	if err != nil {
		return
	}
	var files unix.Rlimit
	err = unix.Getrlimit(unix.RLIMIT_NOFILE, &files)
	_ = syscall.Exec(program, os.Args, append(os.Environ(), restartedEnv+"=1"))
	if err == nil { // Exec resets the limit that Go has raised at the start
		_ = unix.Setrlimit(unix.RLIMIT_NOFILE, &files)
	}
}

// defaultSlack is Linux's default, in nanoseconds.
const defaultSlack = 50_000

// WithDefaultTimerSlack calls start, which starts another program, so that the program does not
// inherit this process's timer slack.
func WithDefaultTimerSlack(start func() error) error { return withSlack(defaultSlack, start) }

// withSlack calls start on a thread with this timer slack, which the processes that start creates
// inherit.
func withSlack(slack uintptr, start func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	mine, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil || unix.Prctl(unix.PR_SET_TIMERSLACK, slack, 0, 0, 0) != nil {
		return start()
	}
	defer func() { _ = unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(mine), 0, 0, 0) }() // cannot fail: the call above did not
	return start()
}
