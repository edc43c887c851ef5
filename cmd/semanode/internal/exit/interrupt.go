package exit

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"
)

// ErrInterrupted is the cause of a command's context after the first signal.
var ErrInterrupted = errors.New("interrupted")

// WithInterrupt returns a context that is canceled at the first SIGINT or SIGTERM, so that the command
// can clean up. A second signal exits the process at once. [YieldSignals] disables both. stop restores
// the default handling and waits for the goroutine.
func WithInterrupt(parent context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	signals := make(chan os.Signal, 2)
	for _, sig := range []os.Signal{os.Interrupt, syscall.SIGTERM} {
		if !signal.Ignored(sig) { // a shell ignores SIGINT for the background processes of a script
			signal.Notify(signals, sig)
		}
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if _, ok := <-signals; ok {
			cancel(ErrInterrupted)
		}
		if _, ok := <-signals; ok {
			os.Exit(Failure)
		}
	}()
	ctx = context.WithValue(ctx, yieldKey{}, func() { signal.Stop(signals) })
	return ctx, func() {
		signal.Stop(signals) // guarantees that nothing more is sent on the channel
		close(signals)
		<-ended
		cancel(nil)
	}
}

type yieldKey struct{}

// YieldSignals stops the signal handling of the [WithInterrupt] call that returned ctx. The caller must
// already have installed its own handlers.
func YieldSignals(ctx context.Context) { ctx.Value(yieldKey{}).(func())() }

// IgnoreBrokenPipe makes writes to a closed stdout or stderr return an error instead of terminating the
// process with SIGPIPE. undo restores the default.
func IgnoreBrokenPipe() (undo func()) {
	broken := make(chan os.Signal, 1) // never read; it only prevents the default action
	signal.Notify(broken, syscall.SIGPIPE)
	return func() { signal.Stop(broken) }
}

// UnlessInterrupted returns err, or nil if a signal canceled ctx.
func UnlessInterrupted(ctx context.Context, err error) error {
	if errors.Is(context.Cause(ctx), ErrInterrupted) {
		return nil
	}
	return err
}
