// Semanode is the server and command-line client of Sema. Run "semanode help" for
// a list of commands.
//
// The exit codes are:
//
//	0  success; for acquire, the status ACQUIRED
//	1  failure: no leader, unknown outcome, or a disk or network error
//	2  usage error; nothing was changed
//	3  lock busy, not held or not found
//	4  serve only: the node was removed from its cluster and should not be restarted
//
// The lock command exits with the code of the command that it runs, or with one of
// the codes listed in its help.
//
// Results go to stdout, and everything else goes to stderr. An error is reported on
// the last line of stderr, which starts with "semanode: ". Earlier lines may report
// progress, such as a position in the queue.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/internal/host/tuning"
	"github.com/semanode/sema/internal/text/escape"
	"github.com/semanode/sema/internal/text/secret"
)

func main() {
	tune(os.Args)
	os.Exit(run(context.Background(), os.Args, os.Stdin, os.Stdout, os.Stderr, os.Getenv))
}

// tune sets up a process that will run a node or a benchmark. It must be called first, as it may execute the program
// again.
func tune(args []string) {
	cmd, _, err := newRootCmd(args[0]).Find(args[1:])
	if err == nil && (cmd.Name() == "serve" || cmd.Name() == "bench") {
		tuning.TimerSlack()
	}
}

// run is the program. From the process around it, it only uses arguments and signals; lock also
// passes on its files and environment to the command, and serve reads the names of all variables
// and the service manager's socket. args[0] is the name of the program. It returns the exit code.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer, env func(string) string) int {
	var err error
	defer func() { endLike(err) }()
	ctx, stop := interruptible(ctx)
	defer stop()
	root := newRootCmd(args[0])
	wrapFlagHelp(root, widthOf(stdout, env))
	root.SetArgs(args[1:])
	root.SetIn(stdin)
	root.SetOut(stdout)
	root.SetErr(secret.Writer(escape.Writer(stderr))) // includes the log of a node, and errors about arguments
	began := false
	root.PersistentPreRunE = func(cmd *cobra.Command, args []string) error {
		began = true
		err := errors.Join(settle(cmd, env), settingsOf(cmd).readArgs(cmd, args))
		if err == nil {
			warnOfPermissions(cmd)
		}
		return err
	}
	var cmd *cobra.Command
	cmd, err = root.ExecuteContextC(ctx)
	defer flushOutput(cmd)
	if err != nil && !began { // an error in flags or arguments
		err = usagef("%w%s\nsee %s --help", secret.SuspectError(err), suggestion(cmd, err), cmd.CommandPath())
	}
	if silent(err) {
		return exitCode(err)
	}
	if exitCode(err) == exitUsage && began {
		err = settingsOf(cmd).locate(err)
	}
	if began {
		err = nameVariables(cmd, err)
	}
	if exitCode(err) == exitFailed && ctx.Err() != nil && !errors.Is(err, errInterrupted) {
		err = fmt.Errorf("%w: %w", context.Cause(ctx), err)
	}
	fmt.Fprintln(cmd.ErrOrStderr(), "semanode: "+oneLine(err))
	return exitCode(err)
}

// errInterrupted is the cause with which a command's context ends at the first signal.
var errInterrupted = errors.New("interrupted")

// interruptible returns a context that ends at the first SIGINT or SIGTERM, so
// that the command can clean up. The second ends the process at once.
// yieldSignals ends that early. stop undoes it and waits for the goroutine.
func interruptible(parent context.Context) (_ context.Context, stop func()) {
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
			cancel(errInterrupted)
		}
		if _, ok := <-signals; ok {
			os.Exit(exitFailed)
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

// outlivePipes makes writes to stdout and stderr return an error when the reader has gone. Otherwise SIGPIPE ends the
// process. undo restores that.
func outlivePipes() (undo func()) {
	broken := make(chan os.Signal, 1) // never read; it only prevents the default action
	signal.Notify(broken, syscall.SIGPIPE)
	return func() { signal.Stop(broken) }
}

type yieldKey struct{}

// yieldSignals leaves signals to the command whose context this is: they no longer end ctx or the process. The command
// must have installed its own handlers by then.
func yieldSignals(ctx context.Context) { ctx.Value(yieldKey{}).(func())() }
