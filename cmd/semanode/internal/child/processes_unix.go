//go:build unix

package child

import "strings"

// process describes a process as /proc does.
type process struct {
	pid, parent    int
	group, session int
	exiting        bool   // it runs no more code, but may still have open files
	ended          bool   // it is a zombie
	began          uint64 // start time; together with pid it identifies a process even if the pid is reused
}

// same reports whether both values describe one process.
func (p process) same(other process) bool { return p.pid == other.pid && p.began == other.began }

// A processTable lists the processes of this process's session, and their ancestors. If the command itself has started a
// session, it lists that one too. It is empty on systems without /proc.
type processTable struct {
	inSession []process
	byPID     map[int]process
}

// families returns the processes of the session that match or have an ancestor that does. It calls match at most
// once for each process.
func (t processTable) families(match func(process) bool) (all []process) {
	known := map[int]bool{}
	var belongs func(pid int) bool
	belongs = func(pid int) bool {
		p, listed := t.byPID[pid]
		if _, ok := known[pid]; listed && !ok {
			known[pid] = false // a reused pid can make the parents form a cycle
			known[pid] = belongs(p.parent) || match(p)
		}
		return known[pid]
	}
	for _, p := range t.inSession {
		if belongs(p.pid) {
			all = append(all, p)
		}
	}
	return all
}

// lookupEnv returns the value of key in a list of "KEY=value" entries.
func lookupEnv(env []string, key string) string {
	for _, entry := range env {
		if value, ok := strings.CutPrefix(entry, key+"="); ok {
			return value
		}
	}
	return ""
}
