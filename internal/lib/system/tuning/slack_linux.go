package tuning

import (
	"os"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// timerSlack is the slack that [TimerSlack] sets, in nanoseconds.
const timerSlack = 1_000_000

// restartedEnv marks a process that has already re-executed itself. It prevents an endless loop on
// systems where the slack does not survive an exec.
const restartedEnv = "_SEMANODE_EXECED"

// TimerSlack allows the process's timers to fire up to a millisecond late. It may re-execute the
// program with the same process ID and arguments, in which case it does not return, so call it before
// creating any state. If the slack cannot be set, it does nothing.
//
// While a program is busy, the runtime's sysmon thread checks every 20 µs for goroutines that are
// blocked in system calls, and hands their P to another thread. A node with GOMAXPROCS=1 thus loses and
// regains its P on every sync of the log, and the polling alone accounts for a seventh of the cost of a
// small entry. With slack, sysmon polls less often. The node then keeps its P while a fast disk syncs,
// and a slow disk delays it by no more than the slack.
//
// Timer slack is a property of a thread (prctl(2), PR_SET_TIMERSLACK) that new threads inherit. The
// runtime starts its threads before main runs, so a thread that has the slack must execute the program
// again.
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

// restart re-executes the program. It returns only on failure, for example if the executable was
// removed or exec is not permitted.
func restart() {
	program, err := os.Executable()
	if err != nil {
		return
	}
	var files unix.Rlimit
	err = unix.Getrlimit(unix.RLIMIT_NOFILE, &files)
	_ = syscall.Exec(program, os.Args, append(os.Environ(), restartedEnv+"=1"))
	if err == nil { // Exec resets the limit that Go raised at startup
		_ = unix.Setrlimit(unix.RLIMIT_NOFILE, &files)
	}
}

// defaultSlack is Linux's default, in nanoseconds.
const defaultSlack = 50_000

// WithDefaultTimerSlack calls start with the default timer slack, so that child processes do not
// inherit this process's slack.
func WithDefaultTimerSlack(start func() error) error { return withSlack(defaultSlack, start) }

// withSlack calls start on a thread with this timer slack, which the processes that start creates
// inherit.
func withSlack(slack uintptr, start func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	previous, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil || unix.Prctl(unix.PR_SET_TIMERSLACK, slack, 0, 0, 0) != nil {
		return start()
	}
	defer func() { _ = unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(previous), 0, 0, 0) }() // cannot fail: the call above did not
	return start()
}
