package child

import (
	"os"
	"syscall"

	"github.com/semanode/sema/cmd/semanode/internal/exit"
)

// An Interruption is the error for a signal that arrived before the command started.
type Interruption struct{ syscall.Signal }

func (i Interruption) Error() string { return exit.ErrInterrupted.Error() }

// Interrupts reports whether sig aborts the wait for a lock. SIGWINCH, SIGUSR1 and the like are meant
// for the command, and are dropped until it runs.
func Interrupts(sig os.Signal) bool {
	return sig == syscall.SIGINT || sig == syscall.SIGTERM || sig == syscall.SIGHUP || sig == syscall.SIGQUIT
}

// pendingInterruption consumes the signals that have already arrived, and returns an [Interruption] if
// one of them interrupts.
func pendingInterruption(signals <-chan os.Signal) error {
	for range len(signals) {
		if sig := <-signals; Interrupts(sig) {
			return Interruption{sig.(syscall.Signal)}
		}
	}
	return nil
}
