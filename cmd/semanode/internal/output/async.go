package output

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/internal/telemetry/asynclog"
)

// A node must go on, and be able to end, even if the program that reads its output stops reading
// and keeps the pipe open. So it writes to stdout and stderr from another goroutine.

const (
	// writeTimeout is how long the process waits at its end until the last lines are written.
	writeTimeout = time.Second
)

// writeAsync makes the writes of a command return at once, whether or not anybody reads. Call
// [flushOutput] at the end.
func MakeAsync(cmd *cobra.Command) {
	stderr := asynclog.NewWriter(cmd.ErrOrStderr())
	cmd.SetOut(stderr.WithOutput(cmd.OutOrStdout()))
	cmd.SetErr(stderr)
}

// flushOutput waits until the output of a command is written, for [writeTimeout] at most. It is only
// needed after [writeAsync].
func Flush(cmd *cobra.Command) {
	if w, ok := cmd.ErrOrStderr().(*asynclog.Writer); ok {
		w.Flush(writeTimeout)
	}
}
