package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/client"
)

func newTouchCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "touch NAME --token N",
		Short: "Renew a lock for another TTL",
		Long: `Touch moves the deadline of a hold to a full timeout from now. That also works
after the deadline, as long as nobody else has taken the semaphore.

It exits with 3 if the hold is gone. Stop the work that was done under it.`,
		Example:           `  semanode touch nightly-report --token 42`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	token := addToken(cmd, "token `number` that acquire printed")
	r := addRequest(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *token == 0 {
			return errNoToken
		}
		return r.ask(cmd, func(ctx context.Context, c *client.Client) error {
			info, err := c.TouchToken(ctx, args[0], *token)
			if err != nil {
				return r.refused(cmd, args[0], err, fmt.Sprintf("token %d does not hold %q any more: stop the work that it stood for", *token, args[0]))
			}
			return r.printer(cmd).info(info)
		})
	}
	return cmd
}

var errNoToken = usagef("no token: --token takes the number that acquire printed")

func addToken(cmd *cobra.Command, usage string) *uint64 {
	return cmd.Flags().Uint64("token", 0, usage)
}
