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

// takeSignals takes the signals that are to be passed on to a command over from [interruptible].
// Signals that this process was started to ignore stay ignored, and the command inherits that.
func TakeSignals(ctx context.Context) (_ <-chan os.Signal, stop func()) {
	for _, sig := range ignoredAtStart() {
		switch sig {
		case syscall.SIGCHLD, syscall.SIGURG: // this process needs SIGCHLD, and Go's runtime uses SIGURG
		default:
			signal.Ignore(sig) // Go's runtime may have installed a handler
		}
	}
	signals := make(chan os.Signal, 16)
	var take []os.Signal
	// SIGPIPE is among them because it would end this process, while the command runs, when nobody
	// reads its messages any more.
	for _, sig := range []os.Signal{syscall.SIGPIPE, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH} {
		if !signal.Ignored(sig) {
			take = append(take, sig)
		}
	}
	signal.Notify(signals, take...)
	exit.YieldSignals(ctx) // only now, so that no signal is lost in between
	return signals, func() { signal.Stop(signals) }
}

// endLike ends this process by the signal in the error, if there is one. A shell that runs a script or
// a loop stops it only if Ctrl-C ended the command, and not if the command exited by itself.
func Reraise(err error) {
	var e *exit.Error
	if !errors.As(err, &e) || e.Signal == 0 {
		return
	}
	signal.Reset(e.Signal)
	_ = syscall.Kill(os.Getpid(), e.Signal)
	<-time.After(time.Second) // delivery takes a moment; if the signal is blocked, the exit code has to do
}
