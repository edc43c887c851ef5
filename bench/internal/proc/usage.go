//go:build unix

package proc

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// CPUTime returns the CPU time that a process has used so far, with a precision of 10 ms. It
// requires Linux.
func CPUTime(pid int) (time.Duration, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := bytes.Cut(text, []byte(") ")) // the name of the program may contain spaces
	fields := strings.Fields(string(rest))
	if len(fields) < 13 {
		return 0, fmt.Errorf("/proc/%d/stat has %d fields", pid, len(fields))
	}
	user, err := strconv.ParseInt(fields[11], 10, 64) // utime and stime of proc(5)
	if err != nil {
		return 0, err
	}
	system, err := strconv.ParseInt(fields[12], 10, 64)
	return time.Duration(user+system) * 10 * time.Millisecond, err
}

// Resident returns the resident memory of a process in bytes. It requires Linux.
func Resident(pid int) (int64, error) { return memory(pid, "VmRSS") }

// PeakResident returns the highest value that [Resident] has had since the process started.
func PeakResident(pid int) (int64, error) { return memory(pid, "VmHWM") }

// memory returns a field of /proc/PID/status in bytes.
func memory(pid int, field string) (int64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, field+":"); ok {
			kb, err := strconv.ParseInt(strings.Fields(rest)[0], 10, 64)
			return kb << 10, err
		}
	}
	return 0, fmt.Errorf("/proc/%d/status has no %s", pid, field)
}

// Sockets returns the number of sockets that a process has open. It requires Linux.
func Sockets(pid int) (n int64, err error) {
	dir := fmt.Sprintf("/proc/%d/fd/", pid)
	files, err := os.ReadDir(dir)
	for _, f := range files {
		if target, _ := os.Readlink(dir + f.Name()); strings.HasPrefix(target, "socket:") { // fails if it was closed meanwhile
			n++
		}
	}
	return n, err
}
