//go:build unix

package child

import (
	"errors"
	"os"
	"slices"
	"strings"
	"syscall"
)

// descendants returns the command and its descendants, except those that have left the session. It omits zombies
// that another process must reap. An orphan becomes a child of this process (see [adoptOrphans]), so it remains a
// descendant.
func (g *group) descendants(t processTable) []process {
	self := os.Getpid()
	all := t.families(func(p process) bool {
		return p.parent == self && p.pid != g.watchdog.pid && !slices.ContainsFunc(g.inherited, p.same)
	})
	return slices.DeleteFunc(all, func(p process) bool { return p.ended && p.parent != self })
}

// contains reports whether a descendant is in the command's group. With a shared group, it also accepts the group with
// the command's pid, because shells and timeout move to a group of their own.
func (g *group) contains(p process) bool {
	return p.group == g.pid || g.shared != 0 && p.group == g.shared
}

// members returns the processes of a command that shares its group.
func (g *group) members() []process {
	return slices.DeleteFunc(g.descendants(readProcessTable(g.pid)), func(p process) bool { return !g.contains(p) })
}

// outsiders returns the descendants outside the command's group that must exit before the lock is released. If this lock
// or an enclosing one may be lost, those are all of them. Otherwise the command may leave processes behind in other
// groups, but not the command or the watchdog of a nested lock.
func (g *group) outsiders() []process {
	t := readProcessTable(g.pid)
	all := slices.DeleteFunc(g.descendants(t), g.contains)
	if len(all) == 0 || g.outcome.Lost || g.lease.Context().Err() != nil || g.mayBeStoppedByOuterLock() {
		return all
	}
	ours := lookupEnv(g.Env, HoldsEnv)
	nested := t.families(func(p process) bool {
		if !slices.Contains(all, p) {
			return false
		}
		holds := p.getenv(HoldsEnv)
		return !strings.HasPrefix(ours, holds) || p.exiting // the environment of an exiting process is gone
	})
	return slices.DeleteFunc(nested, func(p process) bool { return !slices.Contains(all, p) })
}

// mayBeStoppedByOuterLock reports whether the command may have exited because an enclosing lock command stopped it. That
// command sends SIGTERM to this process or, in a shared group, directly to the command.
func (g *group) mayBeStoppedByOuterLock() bool {
	return os.Getenv(HoldsEnv) != "" && (g.gotTerminate || g.outcome.Code != 0)
}

// empty reports whether every process of the group has exited. The command itself must have been reaped.
func (g *group) empty() bool {
	if g.shared == 0 {
		return errors.Is(syscall.Kill(-g.pid, 0), syscall.ESRCH)
	}
	return none(g.members)
}

// none reports whether search finds no process. It searches twice, because a process that exited during the first
// search may have left a child that the search missed.
func none(search func() []process) bool {
	for range 2 {
		if len(search()) != 0 {
			return false
		}
	}
	return true
}

func sendAll(processes []process, sig syscall.Signal) {
	for _, p := range processes {
		p.send(sig)
	}
}
