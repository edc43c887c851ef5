//go:build unix

package child

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/semanode/sema/cmd/semanode/internal/exit"
)

// TakeSignals returns a channel of the signals to forward to a command, which it takes over from
// [exit.WithInterrupt]. Signals that were ignored when this process started stay ignored, and the
// command inherits that.
func TakeSignals(ctx context.Context) (_ <-chan os.Signal, stop func()) {
	for _, sig := range ignoredAtStart() {
		switch sig {
		case syscall.SIGCHLD, syscall.SIGURG: // this process needs SIGCHLD, and the Go runtime uses SIGURG
		default:
			signal.Ignore(sig) // the Go runtime may have installed a handler
		}
	}
	signals := make(chan os.Signal, 16)
	var take []os.Signal
	// SIGPIPE is included because a closed stderr would otherwise terminate this process while the
	// command runs.
	for _, sig := range []os.Signal{syscall.SIGPIPE, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP,
		syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH} {
		if !signal.Ignored(sig) {
			take = append(take, sig)
		}
	}
	signal.Notify(signals, take...)
	exit.YieldSignals(ctx) // only now, so that no signal is lost in between
	return signals, func() { signal.Stop(signals) }
}

// Reraise terminates this process with the signal in err, if err is an [exit.Error] that has one. A
// shell aborts a script or loop only if Ctrl-C terminated the command, not if the command exited
// normally.
func Reraise(err error) {
	e, ok := errors.AsType[*exit.Error](err)
	if !ok || e.Signal == 0 {
		return
	}
	signal.Reset(e.Signal)
	_ = syscall.Kill(os.Getpid(), e.Signal)
	<-time.After(time.Second) // delivery takes a moment; if the signal is blocked, the caller exits with a code instead
}
