package child

import (
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

const lastSignal = 64

// ignoredAtStart returns the signals that were ignored when this process started. systemd ignores
// SIGPIPE, nohup ignores SIGHUP, and a shell's trap can ignore any signal. The command must inherit
// these settings.
//
// The Go runtime installs its own handlers before main runs, and [signal.Ignored] then reports the
// original setting only for SIGHUP and SIGINT. The kernel does not remember it either. The only record
// is the runtime's table of the handlers that it replaced (runtime.fwdSig), which [initialHandlers]
// locates. If that fails, the result falls back to what signal.Ignored and the kernel report.
//
// ignoredAtStart must be called before any signal.Notify for SIGTTIN or SIGTTOU. It restores the
// handlers that it changes.
func ignoredAtStart() (ignored []syscall.Signal) {
	now := ignoredNow() // first, because initialHandlers changes what signal.Ignored reports
	table := initialHandlers()
	for sig := syscall.Signal(1); sig <= lastSignal; sig++ {
		initiallyIgnored := int(sig) < len(table) && table[sig] == sigIgn
		if now&(1<<(sig-1)) != 0 || initiallyIgnored {
			ignored = append(ignored, sig)
		}
	}
	return ignored
}

// ignoredNow returns a bit mask of the signals that this process currently ignores. The lowest bit is signal 1. The
// kernel's mask adds the job control signals, which the runtime does not track.
func ignoredNow() uint64 {
	status, _ := os.ReadFile("/proc/self/status") // on error, only signal.Ignored contributes
	_, rest, _ := strings.Cut(string(status), "\nSigIgn:\t")
	hex, _, _ := strings.Cut(rest, "\n")
	mask, _ := strconv.ParseUint(hex, 16, 64)
	for sig := syscall.Signal(1); sig <= lastSignal; sig++ {
		if signal.Ignored(sig) {
			mask |= 1 << (sig - 1)
		}
	}
	return mask
}

// action is an opaque struct sigaction, large enough for every architecture. Its first word is the
// handler (except on MIPS), and the zero value is the default action.
type action [16]uintptr

const sigIgn = 1 // SIG_IGN

func sigaction(sig syscall.Signal, set, old *action) {
	_, _, _ = syscall.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(sig), uintptr(unsafe.Pointer(set)), uintptr(unsafe.Pointer(old)), 8, 0, 0)
}
