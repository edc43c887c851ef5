package child

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// listsProcesses reports whether [readProcessTable] is implemented.
const listsProcesses = true

// executable returns a path of this program that stays valid if an upgrade replaces the file.
func executable() (string, error) { return "/proc/self/exe", nil }

// readProcessTable reads /proc. command is the pid of the command, or 0.
func readProcessTable(command int) processTable {
	t := processTable{byPID: map[int]process{}}
	if self, _ := os.Readlink("/proc/self"); self != strconv.Itoa(os.Getpid()) {
		return t // /proc is missing, or belongs to another PID namespace
	}
	proc, err := os.Open("/proc")
	if err != nil {
		return t
	}
	defer proc.Close()
	names, _ := proc.Readdirnames(-1)
	session, _ := unix.Getsid(0) // cannot fail for the caller
	listed := func(other int) bool { return other == session || command != 0 && other == command }
	for _, name := range names {
		pid, err := strconv.Atoi(name)
		if err != nil {
			continue
		}
		if other, err := unix.Getsid(pid); err != nil || !listed(other) { // much cheaper than reading /proc
			continue
		}
		t.addWithAncestors(pid)
		if p, ok := t.byPID[pid]; ok && listed(p.session) {
			t.inSession = append(t.inSession, p)
		}
	}
	return t
}

// addWithAncestors adds a process to byPID, and reports whether it exists.
func (t processTable) addWithAncestors(pid int) bool {
	if _, ok := t.byPID[pid]; ok {
		return true
	}
	for {
		p, ok := readProcess(pid)
		before, again := t.byPID[pid]
		if !ok || again && p.parent == before.parent {
			return again
		}
		t.byPID[pid] = p
		if p.parent == 0 || t.addWithAncestors(p.parent) {
			return true
		}
		// The parent is hidden, or has just exited, in which case the process has a new one.
	}
}

func readProcess(pid int) (p process, ok bool) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return p, false
	}
	text := string(stat) // PID (NAME) STATE PARENT GROUP SESSION ..., where NAME may contain any character
	f := strings.Fields(text[strings.LastIndexByte(text, ')')+1:])
	if len(f) < 20 {
		return p, false
	}
	var flags, threads uint64
	_, err = fmt.Sscan(strings.Join([]string{f[1], f[2], f[3], f[6], f[17], f[19]}, " "),
		&p.parent, &p.group, &p.session, &flags, &threads, &p.began)
	const pfExiting = 0x4
	alone := threads <= 1 // the state and flags describe only the first thread
	p.pid, p.exiting, p.ended = pid, alone && flags&pfExiting != 0, alone && strings.Contains("ZXx", f[0])
	return p, err == nil
}

// getenv returns a variable of the environment with which the process started, or "" if it is not readable.
func (p process) getenv(key string) string {
	env, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", p.pid))
	return lookupEnv(strings.Split(string(env), "\x00"), key)
}

// send signals the process, unless its pid has been reused since.
func (p process) send(sig syscall.Signal) {
	fd, err := unix.PidfdOpen(p.pid, 0)
	if err == nil {
		defer unix.Close(fd)
	}
	switch now, ok := readProcess(p.pid); {
	case !ok || !p.same(now):
	case err != nil || unix.PidfdSendSignal(fd, sig, nil, 0) != nil: // a kernel before 5.3, or a seccomp filter
		_ = unix.Kill(p.pid, sig)
	}
}
