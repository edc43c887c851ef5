package lockcmd

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cmd/semanode/internal/connect"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
)

func NewTouch() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "touch NAME --token N",
		Short:      "Renew a lock for another TTL",
		SuggestFor: strings.Fields("renew refresh extend prolong keepalive keep-alive heartbeat"),
		Long: `Touch renews a lock, so that it expires one full TTL from now. An expired lock
can still be renewed if no other client has acquired it.

Touch exits with 3 if you no longer hold the lock, or if renewals have ended
because it was revoked or reached its maximum hold time. In that case, stop the
work that the lock protects. Until then, the output shows such a cutoff.` + output.DocsLink + "docs/clients/cli.md",
		Example:           `  semanode touch nightly-report --token 1799156798482913`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	token := cmd.Flags().Uint64("token", 0, "token `number` that acquire printed")
	r := connect.AddFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *token == 0 {
			return errNoToken
		}
		return r.Do(cmd, func(ctx context.Context, c *client.Client) error {
			info, err := c.TouchToken(ctx, args[0], *token)
			if cutoff, ok := errors.AsType[*sema.CutoffError](err); ok {
				return reject(r.Printer(), args[0],
					fmt.Sprintf("%q: %v: stop the work that the lock protects, and then release it", args[0], cutoff))
			}
			if err != nil {
				return rejectIfNotHeld(r.Printer(), args[0], err,
					fmt.Sprintf("token %d no longer holds %q: stop the work that the lock protects", *token, args[0]))
			}
			return printInfo(r.Printer(), info)
		})
	}
	return cmd
}

var errNoToken = exit.Usagef("missing token: set --token to the number that acquire printed")
