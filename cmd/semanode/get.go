package main

import (
	"context"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/transport"
)

func newGetCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "get NAME",
		Short: "Show a lock's holders and waiters",
		Long: `Get prints who holds the semaphore, since when and until when, and who waits in
line for it. It exits with 3 if nobody holds it.

If several hold it, the first lines are about one hold: that of --token or, in a
command under "semanode lock", its own, and otherwise the oldest. Then it says
how many hold, and names the first of them with their tokens. To go on from
there, give the last one as --holders-after.

With --stale one node answers from its own state. That works without a leader,
but may be out of date.`,
		Example: `  semanode get nightly-report
  semanode get nightly-report --stale -o json
  semanode get catalog --holders 1000 -o json | jq -r '.holders[].owner'`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	stale := cmd.Flags().Bool("stale", false, "read one node's local state, which may be out of date")
	token := addToken(cmd, "show the holder with this token `number`")
	line, holders := addLine(cmd), addHolders(cmd)
	after := cmd.Flags().Uint64("holders-after", 0, "list the holders after this `token`")
	r := addRequest(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return r.ask(cmd, func(ctx context.Context, c *client.Client) error {
			if *token == 0 {
				*token = enclosingHolds(os.Getenv).tokenOf(args[0])
			}
			got, err := c.Line(ctx, transport.GetRequest{Name: args[0], Stale: *stale, Line: *line, Token: *token, Holders: *holders, HoldersAfter: *after})
			if err != nil {
				return r.refused(cmd, args[0], err, fmt.Sprintf("nobody holds %q", args[0]))
			}
			if got.Holders == nil && *holders > 0 && *after == 0 { // the node is of an older version, which knows one holder only
				got.Holders = []sema.Info{got.Info}
			}
			d := description{info: got.Info, holders: got.Holders, line: got.Line, inFull: cmd.Flags().Changed(holdersFlag)}
			if n := len(got.Holders); n > 0 && n == *holders && n < d.holding() {
				d.goOnAfter = got.Holders[n-1].Token
			}
			return r.printer(cmd).describe(d)
		})
	}
	return cmd
}

const holdersFlag = "holders"

// addHolders adds a flag. If it is given, exclusive locks are described in the same way as others.
func addHolders(cmd *cobra.Command) *int {
	return cmd.Flags().Int(holdersFlag, 10, "number of holders to show, at most 1000")
}

func addLine(cmd *cobra.Command) *int {
	return cmd.Flags().Int("line", 10, "number of waiters to show, at most 1000")
}
