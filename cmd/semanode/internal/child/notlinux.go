//go:build unix && !linux

package child

import (
	"errors"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// dieWithParent does nothing: this system has no such feature.
func dieWithParent(*syscall.SysProcAttr) {}

// adoptOrphans does nothing: the first process of the system adopts orphans.
func adoptOrphans() {}

// ignoredAtStart returns the signals that this process was started to ignore, as far as Go's
// runtime knows them.
func ignoredAtStart() (ignored []syscall.Signal) {
	for sig := syscall.Signal(1); sig < 32; sig++ {
		if signal.Ignored(sig) {
			ignored = append(ignored, sig)
		}
	}
	return ignored
}

// sharedGroup returns 0: each command gets its own group, since its descendants cannot be found in
// a shared one.
func sharedGroup(alone bool) int { return 0 }

func leaveGroup() (settled func(), err error) { return nil, errors.ErrUnsupported }

type member struct{}

func (member) send(syscall.Signal) {}

func groupMembers(...int) []member { return nil }

func wakeAfter(time.Duration) (undo func(), err error) { return nil, errors.ErrUnsupported }

// stopLike suspends this process's group, for a shell to resume it. It does not use SIGTSTP, which
// this process handles itself.
func stopLike(whom int, _ syscall.Signal) bool {
	resumed := make(chan os.Signal, 1)
	signal.Notify(resumed, syscall.SIGCONT)
	defer signal.Stop(resumed)
	_ = syscall.Kill(whom, syscall.SIGTTIN)
	select {
	case <-resumed:
		return true
	case <-time.After(250 * time.Millisecond): // no shell could resume it, so the signal was ignored
		return false
	}
}
