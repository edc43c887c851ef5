package exit

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"
)

// errInterrupted is the cause with which a command's context ends at the first signal.
var ErrInterrupted = errors.New("interrupted")

// interruptible returns a context that ends at the first SIGINT or SIGTERM, so
// that the command can clean up. The second ends the process at once.
// yieldSignals ends that early. stop undoes it and waits for the goroutine.
func WithInterrupt(parent context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	signals := make(chan os.Signal, 2)
	for _, sig := range []os.Signal{os.Interrupt, syscall.SIGTERM} {
		if !signal.Ignored(sig) { // a shell makes background processes of a script ignore Ctrl-C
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
		signal.Stop(signals) // no signal comes after this
		close(signals)
		<-ended
		cancel(nil)
	}
}

type yieldKey struct{}

// yieldSignals leaves signals to the command whose context this is: they no longer end ctx or the process. The command
// must have installed its own handlers by then.
func YieldSignals(ctx context.Context) { ctx.Value(yieldKey{}).(func())() }

// outlivePipes makes writes to stdout and stderr return an error when the reader has gone. Otherwise SIGPIPE ends the
// process. undo restores that.
func IgnoreBrokenPipe() (undo func()) {
	broken := make(chan os.Signal, 1) // never read; it only prevents the default action
	signal.Notify(broken, syscall.SIGPIPE)
	return func() { signal.Stop(broken) }
}

// unlessInterrupted returns err, but nil if a signal made the command stop.
func UnlessInterrupted(ctx context.Context, err error) error {
	if errors.Is(context.Cause(ctx), ErrInterrupted) {
		return nil
	}
	return err
}
