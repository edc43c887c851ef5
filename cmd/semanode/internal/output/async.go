package output

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/internal/lib/telemetry/asynclog"
)

// flushTimeout is how long Flush waits for the last lines to be written.
const flushTimeout = time.Second

// MakeAsync makes writes to the stdout and stderr of cmd return at once. A node must keep running, and
// be able to exit, even if the reader of its output stops reading but keeps the pipe open. Call [Flush]
// before exiting.
func MakeAsync(cmd *cobra.Command) {
	stderr := asynclog.NewWriter(cmd.ErrOrStderr())
	cmd.SetOut(stderr.WithOutput(cmd.OutOrStdout()))
	cmd.SetErr(stderr)
}

// Flush waits for the output that [MakeAsync] has queued, for at most flushTimeout. Without MakeAsync
// it does nothing.
func Flush(cmd *cobra.Command) {
	if w, ok := cmd.ErrOrStderr().(*asynclog.Writer); ok {
		w.Flush(flushTimeout)
	}
}
