package lockcmd

import (
	"github.com/spf13/cobra"

	"github.com/semanode/sema/cmd/semanode/internal/settings"
)

const conflictFlag = "conflict-exit-code"

// conflictCode is the exit code for a busy lock. Callers often treat it as success, so it applies only if the cluster
// has refused an acquire that did not wait. A wait that ran out is followed by such an acquire, because its last
// queue position may predate an outage. A wait that ran out in a suspected deadlock keeps the default code.
type conflictCode struct {
	code  int
	given bool
}

func (c *conflictCode) addFlag(cmd *cobra.Command, byDefault int) {
	cmd.Flags().IntVarP(&c.code, conflictFlag, "E", byDefault, "exit `code` if the cluster reports that the lock is busy, 0 to 255")
}

// load validates the flag after it has been parsed.
func (c *conflictCode) load(cmd *cobra.Command) error {
	if c.code < 0 || c.code > 255 {
		return settings.Invalid(conflictFlag, c.code, "0 to 255")
	}
	c.given = cmd.Flags().Changed(conflictFlag)
	return nil
}
