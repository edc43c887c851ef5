//go:build unix && !linux

package supervisor

import (
	"fmt"
	"os/exec"
	"strings"
	"syscall"
)

// adoptOrphans does nothing: init adopts orphans.
func adoptOrphans() error { return nil }

// dieWithParent does nothing: only Linux supports it.
func dieWithParent(*syscall.SysProcAttr) {}

// reapTarget returns the first argument of wait4. It selects only the tests, because listParents waits for ps.
func reapTarget(tests int) int { return tests }

// listParents returns the parent of every process, by process ID.
func listParents() (map[int]int, error) {
	ps := exec.Command("ps", "-A", "-o", "pid=", "-o", "ppid=")
	ps.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // survives a second Ctrl-C
	out, err := ps.Output()
	if err != nil {
		return nil, err
	}
	parents := map[int]int{}
	for line := range strings.Lines(string(out)) {
		var pid, parent int
		if _, err := fmt.Sscan(line, &pid, &parent); err != nil {
			return nil, fmt.Errorf("output of ps: %q: %w", line, err)
		}
		parents[pid] = parent
	}
	delete(parents, ps.Process.Pid)
	return parents, nil
}
