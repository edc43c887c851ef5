package child

import (
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"unsafe"
)

// initialHandlers returns a copy of runtime.fwdSig, indexed by signal, or nil if it cannot find the
// table.
//
// This depends on runtime internals. There is no supported access: the linker rejects a go:linkname for
// the table, and released binaries have no symbols. So the function makes the runtime write a marker
// into the table, and then searches the program's data segments for it. The runtime saves the current
// handler of a signal when Notify first enables it, and does not enable SIGTTIN and SIGTTOU by itself.
// Giving both the runtime's own handler just before Notify therefore stores that address in two
// adjacent entries.
//
// Memory is read through /proc/self/mem, so a wrong address cannot crash the process.
// TestIgnoredSignalsAreDetected in package lockcmd fails if a new Go version breaks the search.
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
			signal.Ignore(sig) // makes the runtime remove its handler
			sigaction(sig, &was, nil)
		}()
	}
	memory, err := os.Open("/proc/self/mem")
	if err != nil {
		return nil
	}
	defer memory.Close()

	const length, word = lastSignal + 1, int(unsafe.Sizeof(own[0]))
	window := make([]uintptr, 1<<14) // successive windows overlap by the length of the table
	raw := unsafe.Slice((*byte)(unsafe.Pointer(&window[0])), len(window)*word)
	for _, part := range dataSegments() {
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

type segment struct{ from, to int64 }

// dataSegments returns the address ranges that hold the program's global variables.
func dataSegments() (all []segment) {
	maps, _ := os.ReadFile("/proc/self/maps") // on error there are no segments
	end := int64(-1)                          // end of the previous segment
	for line := range strings.Lines(string(maps)) {
		fields := strings.Fields(line)
		var part segment
		if _, err := fmt.Sscanf(fields[0], "%x-%x", &part.from, &part.to); err != nil {
			continue
		}
		ofProgram := len(fields) > 5 && strings.HasPrefix(fields[5], "/")
		if strings.HasPrefix(fields[1], "rw") && (ofProgram || part.from == end) { // the anonymous BSS mapping directly follows the data
			all = append(all, part)
			end = part.to
		}
	}
	return all
}
