package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/cmd/semanode/internal/child"
	"github.com/semanode/sema/cmd/semanode/internal/connect"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
	"github.com/semanode/sema/internal/lib/system/tuning"
	"github.com/semanode/sema/internal/lib/text/escape"
	"github.com/semanode/sema/internal/lib/text/secret"
)

// Run runs the command in args, where args[0] is the program name, and returns the exit code.
//
// It uses only its parameters and the process's signals, with these exceptions: lock passes the
// process's files and environment to its command, and some commands read further variables, such as the
// access token and the service manager's socket.
func Run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer, env func(string) string) int {
	var err error
	defer func() { child.Reraise(err) }()
	ctx, stop := exit.WithInterrupt(ctx)
	defer stop()
	root := NewRoot(args[0])
	settings.AcceptDays(root)
	wrapFlagHelp(root, output.TerminalWidth(stdout, env))
	root.SetArgs(args[1:])
	root.SetIn(stdin)
	root.SetOut(stdout)
	root.SetErr(secret.Writer(escape.Writer(stderr))) // also filters the log of a node, and errors that quote arguments
	parsed := false
	root.PersistentPreRunE = func(cmd *cobra.Command, args []string) error {
		parsed = true
		err := errors.Join(settings.Load(cmd, env), settings.Of(cmd).NormalizeArgs(cmd, args))
		if err == nil {
			settings.WarnOfPermissions(cmd)
		}
		return err
	}
	var cmd *cobra.Command
	cmd, err = root.ExecuteContextC(ctx)
	defer output.Flush(cmd)
	if err != nil && !parsed { // an error in flags or arguments
		err = exit.Usagef("%w%s\nsee %s --help", secret.SuspectError(err), suggestion(cmd, err), cmd.CommandPath())
	}
	if exit.IsSilent(err) {
		return exit.Code(err)
	}
	if exit.Code(err) == exit.Usage && parsed {
		err = settings.Of(cmd).Locate(err)
	}
	if parsed {
		err = nameVariables(cmd, err)
		err = connect.SuggestCredentials(cmd, err)
		err = connect.ExplainNoLeader(cmd, err)
	}
	if exit.Code(err) == exit.Failure && ctx.Err() != nil && !errors.Is(err, exit.ErrInterrupted) {
		err = fmt.Errorf("%w: %w", context.Cause(ctx), err)
	}
	fmt.Fprintln(cmd.ErrOrStderr(), "semanode: "+output.OneLine(err))
	return exit.Code(err)
}

// Tune prepares a process that will run a node, a gateway or a benchmark. Call it first, because it may
// re-execute the program.
func Tune(args []string) {
	isTuned := func(name string) bool { return name == "serve" || name == "redis-gateway" || name == "bench" }
	if !slices.ContainsFunc(args[1:], isTuned) { // spares short commands the time to build a second tree
		return
	}
	cmd, _, err := NewRoot(args[0]).Find(args[1:])
	if err == nil && isTuned(cmd.Name()) {
		tuning.TimerSlack()
	}
}
