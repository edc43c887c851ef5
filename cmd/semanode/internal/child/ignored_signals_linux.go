package child

import (
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// lastSignal is the highest number of a signal.
const lastSignal = 64

// ignoredAtStart returns the signals that this process was started to ignore. systemd does that with
// SIGPIPE, nohup with SIGHUP, and the trap of a shell with any. The command has to inherit it.
//
// Go's runtime replaces most of that by its own handlers before the program begins, and tells only about
// SIGHUP and SIGINT. It keeps the handlers that it found in a table, but a program cannot get at it: the
// linker refuses its name, and released binaries have no symbols. The kernel does not remember them
// either. So this function searches the process's own memory for the table, by a mark that it makes the
// runtime leave there. If it finds none, it returns what the runtime tells.
//
// It must be called before anybody asks for SIGTTIN or SIGTTOU. It changes no handler for good.
func ignoredAtStart() (ignored []syscall.Signal) {
	now := ignoredNow()
	table := initialHandlers()
	for sig := syscall.Signal(1); sig <= lastSignal; sig++ {
		if now&(1<<(sig-1)) != 0 || int(sig) < len(table) && table[sig] == sigIgn {
			ignored = append(ignored, sig)
		}
	}
	return ignored
}

// ignoredNow has a bit for each signal that this process ignores, the lowest for signal 1.
func ignoredNow() uint64 {
	status, _ := os.ReadFile("/proc/self/status") // without it, none is known
	_, rest, _ := strings.Cut(string(status), "\nSigIgn:\t")
	mask, _, _ := strings.Cut(rest, "\n")
	n, _ := strconv.ParseUint(mask, 16, 64)
	return n
}

// action is a struct sigaction. It is large enough for that of every processor, and is only ever given
// back to the kernel as it came.
type action [16]uintptr

const sigIgn = 1 // SIG_IGN

func sigaction(sig syscall.Signal, set, old *action) {
	_, _, _ = syscall.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(sig), uintptr(unsafe.Pointer(set)), uintptr(unsafe.Pointer(old)), 8, 0, 0)
}

// initialHandlers returns the runtime's table of the handlers that it found at the start, by signal, or nil.
// The mark is the address of the runtime's own handler, twice in a row. It gets there when two signals
// that the runtime does not touch by itself have this handler at the moment in which they are asked for.
func initialHandlers() []uintptr {
	var own action
	sigaction(syscall.SIGSEGV, nil, &own)
	const first, second = syscall.SIGTTIN, syscall.SIGTTOU
	unwanted := make(chan os.Signal, 1)
	defer signal.Stop(unwanted)
	for _, sig := range []syscall.Signal{first, second} {
		var was action
		sigaction(sig, &own, &was)
		signal.Notify(unwanted, sig)
		defer func() {
			signal.Ignore(sig) // the runtime lets go of it
			sigaction(sig, &was, nil)
		}()
	}
	memory, err := os.Open("/proc/self/mem")
	if err != nil {
		return nil
	}
	defer memory.Close()

	const length, word = lastSignal + 1, int(unsafe.Sizeof(own[0]))
	window := make([]uintptr, 1<<14) // what is not to be missed between two of them is in both
	raw := unsafe.Slice((*byte)(unsafe.Pointer(&window[0])), len(window)*word)
	for _, part := range variablesInMemory() {
		for at := part.from; at < part.to; at += int64((len(window) - length) * word) {
			n, _ := memory.ReadAt(raw[:min(int64(len(raw)), part.to-at)], at)
			for i := int(first); i+length-int(first) <= n/word; i++ {
				if window[i] == own[0] && window[i+1] == own[0] {
					return window[i-int(first):][:length]
				}
			}
		}
	}
	return nil
}

type memoryPart struct{ from, to int64 }

// variablesInMemory is where the program's variables are.
func variablesInMemory() (all []memoryPart) {
	maps, _ := os.ReadFile("/proc/self/maps") // without it, they are nowhere
	end := int64(-1)                          // of the last one
	for line := range strings.Lines(string(maps)) {
		fields := strings.Fields(line)
		var part memoryPart
		if _, err := fmt.Sscanf(fields[0], "%x-%x", &part.from, &part.to); err != nil {
			continue
		}
		ofProgram := len(fields) > 5 && strings.HasPrefix(fields[5], "/")
		if strings.HasPrefix(fields[1], "rw") && (ofProgram || part.from == end) { // those that begin as zero follow at once
			all = append(all, part)
			end = part.to
		}
	}
	return all
}
