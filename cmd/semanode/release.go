package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/transport"
)

func newReleaseCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "release {NAME {--token N | --force} | --force --prefix P}",
		Short: "Release a lock",
		Long: `Release ends the hold with this token. It is no error if the semaphore is free
already. If somebody else has it by now, nothing changes and the exit code is 3.

--force ends the hold whoever has it, without asking them. It is for
administrators. With --token as well, it ends that hold and no later one. A
forced release of a free semaphore exits with 3. So does one without --token if
several hold, and says which tokens there are.

A hold that was acquired with --at-least is only finished by a release, and
keeps others out until its time is over. --force ends it at once.

--force --prefix P ends all holds on names that start with P, some ten thousand
a second: the way out of a cluster that is full. It says how many these are, and
asks. What is acquired from then on stands. Ctrl-C ends it early, and running it
again ends the others.`,
		Example: `  semanode release nightly-report --token 42
  semanode release nightly-report --force
  semanode release --force --prefix jobs/2024-`,
		Args:              releaseArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	token := addToken(cmd, "token `number` that acquire printed")
	force := cmd.Flags().Bool("force", false, "release the lock regardless of its holder")
	var many prefixRelease
	many.addFlags(cmd)
	r := addRequest(cmd)
	many.request = r
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) == 0:
			return many.run(cmd, *force)
		case many.yes || many.dryRun:
			return usagef("--yes and --dry-run belong to --prefix")
		case *token == 0 && (!*force || cmd.Flags().Changed("token")):
			return errNoToken
		case *force:
			return r.forceRelease(cmd, args[0], *token)
		}
		return r.release(cmd, args[0], *token)
	}
	return cmd
}

// releaseArgs accepts one name or, with --prefix, none.
func releaseArgs(cmd *cobra.Command, args []string) error {
	if !cmd.Flags().Changed("prefix") {
		return cobra.ExactArgs(1)(cmd, args)
	}
	if len(args) > 0 {
		return fmt.Errorf("--prefix ends the holds on all names that start with it: leave out %q", args[0])
	}
	return nil
}

func (r *request) release(cmd *cobra.Command, name string, token uint64) error {
	return r.ask(cmd, func(ctx context.Context, c *client.Client) error {
		released, err := c.ReleaseToken(ctx, name, token)
		if err != nil {
			return r.refused(cmd, name, err, fmt.Sprintf("token %d does not hold %q any more: somebody else does", token, name))
		}
		return r.printer(cmd).released(name, token, released)
	})
}

// toldHolders is how many holds an error lists.
const toldHolders = 10

// whichHold asks for the token of one of several holds, and says which there are.
func whichHold(got transport.GetResult) string {
	all := got.Info.Sharing().Holders
	var text strings.Builder
	fmt.Fprintf(&text, "%d hold %q: say with --token which to end", all, got.Info.Name)
	for _, h := range got.Holders {
		fmt.Fprintf(&text, "\n%d (%s)", h.Token, describeHolder(h))
	}
	if more := all - len(got.Holders); more > 0 {
		fmt.Fprintf(&text, "\nand %s, see get --holders", counted(more, "other"))
	}
	return text.String()
}

// forceRelease ends one hold, the only one if token is 0. It never ends a later one, which
// somebody may have acquired on purpose.
func (r *request) forceRelease(cmd *cobra.Command, name string, token uint64) error {
	return r.ask(cmd, func(ctx context.Context, c *client.Client) error {
		if token == 0 {
			got, err := c.Line(ctx, transport.GetRequest{Name: name, Holders: toldHolders})
			if err != nil {
				return r.refused(cmd, name, err, fmt.Sprintf("nobody holds %q", name))
			}
			if got.Info.Sharing().Holders > 1 {
				text := whichHold(got)
				return errors.Join(r.printer(cmd).refusal(name, text), &refusal{text: text})
			}
			token = got.Info.Token
		}
		ended, err := c.ForceRelease(ctx, name, token)
		if err != nil {
			return r.refused(cmd, name, err, fmt.Sprintf("token %d does not hold %q any more: nothing was changed", token, name))
		}
		ended.Status = sema.ForcedReleased
		return r.printer(cmd).info(ended)
	})
}
