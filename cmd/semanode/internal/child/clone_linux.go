package child

import (
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// forkZombie creates a child that exits at once. Until it is reaped, it keeps its pid and its process
// group in existence.
//
// It uses a raw clone system call, because Go can only fork together with exec. That would need a
// program to execute, and setpgid fails on a child that has called exec. The TestTerminal tests in
// cmd/semanode cover it.
func forkZombie() (int, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	all := ^uint64(0) // the child has no Go runtime to handle signals, so block them all
	was := uint64(0)
	mask := func(set, old *uint64) {
		_, _, _ = syscall.RawSyscall6(unix.SYS_RT_SIGPROCMASK, unix.SIG_SETMASK,
			uintptr(unsafe.Pointer(set)), uintptr(unsafe.Pointer(old)), 8, 0, 0)
	}
	mask(&all, &was)
	pid, errno := cloneAndExit()
	mask(&was, nil)
	if errno != 0 {
		return 0, errno
	}
	return int(pid), nil
}

// cloneAndExit returns in the parent and exits in the child. The child has a single thread, so nothing
// here may call into the Go runtime: no allocation, stack growth or race instrumentation.
//
//go:noinline
//go:norace
//go:nosplit
func cloneAndExit() (pid uintptr, errno syscall.Errno) {
	if runtime.GOARCH == "s390x" {
		pid, _, errno = syscall.RawSyscall6(unix.SYS_CLONE, 0, uintptr(unix.SIGCHLD), 0, 0, 0, 0)
	} else {
		pid, _, errno = syscall.RawSyscall6(unix.SYS_CLONE, uintptr(unix.SIGCHLD), 0, 0, 0, 0, 0)
	}
	for errno == 0 && pid == 0 {
		syscall.RawSyscall(unix.SYS_EXIT_GROUP, 0, 0, 0)
	}
	return pid, errno
}
