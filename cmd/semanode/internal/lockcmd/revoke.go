package lockcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cmd/semanode/internal/connect"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
	"github.com/semanode/sema/internal/lib/text/escape"
)

// The interval between progress messages doubles from the first value to the second.
const (
	minProgressInterval = 2 * time.Second
	maxProgressInterval = time.Minute
)

const revokeHelp = `Revoke asks the holder of a lock to stop, and waits until the lock has ended. It
never shortens a lease: no other client acquires the lock until the holder
releases it or its TTL expires. "semanode lock" stops its command before then.

The holder learns of the revocation at its next renewal. It may keep renewing
for --grace while it stops its work, so the lock ends within --grace plus one
TTL. A minimum hold time stays in force. Revoking any name of a multi-lock
revokes all of them. If the lock has several holders, choose one with --token.

A revocation cannot be withdrawn, even by interrupting this command. To shorten
the grace period, run it again. Revoke requires the force permission, and the
read permission unless you set both --token and --wait 0.

Exit codes:

  0   the lock has ended or, with --wait 0, was revoked
  3   nothing was revoked: the lock is not held, or has several holders
  75  the lock was revoked, but did not end within --wait
  2   usage error
  1   any other failure, or an interrupt` + output.DocsLink + "docs/clients/cli.md"

func NewRevoke() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "revoke NAME",
		Short:      "Take a lock away after its holder has had time to stop",
		SuggestFor: strings.Fields("preempt evict cancel steal break"),
		Long:       revokeHelp,
		Example: `  semanode revoke nightly-report
  semanode revoke env/prod --grace 2m --wait 5m
  semanode revoke gpu --token 1799156798482913 --wait 0`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	r := revokeCmd{}
	cmd.Flags().Uint64Var(&r.token, "token", 0, "revoke only the holder with this token `number`")
	cmd.Flags().DurationVar(&r.grace, "grace", 0, "how long the holder may keep renewing while it stops, at most 7d")
	cmd.Flags().DurationVar(&r.wait, "wait", 0, "how long to wait for the lock to end; 0 does not wait (default no limit)")
	cmd.Flags().BoolVarP(&r.quiet, "quiet", "q", false, "do not report progress")
	r.conn = connect.AddFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		r.name = args[0]
		r.waitForever = !cmd.Flags().Changed("wait")
		errs := []error{sema.ValidateName(r.name), sema.ValidateGrace(r.grace)}
		if r.wait < 0 {
			errs = append(errs, settings.Invalid("wait", r.wait, "0 (do not wait) or more"))
		}
		if r.token == 0 && cmd.Flags().Changed("token") { // a script that computed 0 did not intend any holder
			errs = append(errs, settings.Invalid("token", 0, `the holder's token, as shown by "semanode get"`))
		}
		if err := errors.Join(errs...); err != nil {
			return err
		}
		return r.run(cmd)
	}
	return cmd
}

type revokeCmd struct {
	conn        *connect.Flags
	name        string
	token       uint64 // 0 until the only holder has been looked up
	grace, wait time.Duration
	waitForever bool // --wait was not given, so wait is ignored
	quiet       bool
}

// revokedJSON is printed once the lock has been revoked, even if the wait then fails.
type revokedJSON struct {
	Name        string      `json:"name"`
	Owner       string      `json:"owner"`
	HolderToken string      `json:"holderToken"`
	Also        []partJSON  `json:"also,omitempty"`
	Cutoff      *cutoffJSON `json:"cutoff,omitempty"`
	Ended       bool        `json:"ended"` // the holder has released the lock, or its lease has ended
}

func (r *revokeCmd) run(cmd *cobra.Command) error {
	c, err := r.conn.Open()
	if err != nil {
		return err
	}
	defer c.Close()
	var info sema.Info
	err = r.conn.Request(cmd, func(ctx context.Context) (err error) {
		info, err = r.revoke(ctx, c.Client, cmd.ErrOrStderr())
		return err
	})
	if err != nil {
		return err
	}
	p := r.conn.Printer()
	result := revokedJSON{Name: r.name, Owner: info.Owner, HolderToken: strconv.FormatUint(r.token, 10),
		Also: alsoToJSON(info), Cutoff: cutoffToJSON(info)}
	revoked := fmt.Sprintf("revoked %s from %s (token %d)", quoteNames(info), escape.Field(info.Owner), r.token)
	switch {
	case info.Timeout == 0: // the first response was lost, and the lock ended before the retry
		result.Ended = true
		return p.Result(result, "revoked %q (token %d); the lock has ended\n", r.name, r.token)
	case r.wait == 0 && !r.waitForever:
		return p.Result(result, "%s; %s\n", revoked, endsWithin(longestRemaining(info)))
	}
	progress := cmd.ErrOrStderr()
	if r.quiet {
		progress = io.Discard
	}
	fmt.Fprintf(progress, "semanode: %s; waiting for the holder to stop; %s\n", revoked, endsWithin(longestRemaining(info)))
	if err := r.awaitEnd(cmd.Context(), c.Client, info, progress); err != nil {
		if p.JSON {
			err = errors.Join(p.Encode(result), err)
		}
		return err
	}
	result.Ended = true
	return p.Result(result, "%s; the lock has ended\n", revoked)
}

// revoke revokes the holder with the given token or, without one, the only holder.
func (r *revokeCmd) revoke(ctx context.Context, c *client.Client, stderr io.Writer) (info sema.Info, err error) {
	p := r.conn.Printer()
	if r.token == 0 {
		if r.token, err = onlyHolder(ctx, c, p, stderr, r.name, "revoke"); err != nil {
			return info, err
		}
	}
	info, err = c.Revoke(ctx, r.name, r.token, r.grace)
	if errors.Is(err, sema.ErrOutcomeUnknown) {
		return info, fmt.Errorf("%w\nit is safe to run the command again with --token %d", err, r.token)
	}
	return info, rejectIfEnded(ctx, c, p, r.name, r.token, err)
}

// awaitEnd waits for the end of the revoked lock, for at most --wait.
func (r *revokeCmd) awaitEnd(ctx context.Context, c *client.Client, info sema.Info, progress io.Writer) error {
	waiting := ctx
	cancel := func() {}
	if !r.waitForever {
		waiting, cancel = context.WithTimeout(ctx, r.wait)
	}
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- c.AwaitEnd(waiting, r.name, r.token, nil) }()
	latest := time.Now().Add(longestRemaining(info))
	for interval := minProgressInterval; ; interval = min(2*interval, maxProgressInterval) {
		select {
		case <-time.After(interval):
			fmt.Fprintf(progress, "semanode: still waiting for %q; %s\n", r.name, endsWithin(time.Until(latest)))
		case err := <-done:
			switch {
			case err == nil:
				return nil
			case ctx.Err() != nil:
				return fmt.Errorf("%w: %q stays revoked, but may still be held", context.Cause(ctx), r.name)
			case waiting.Err() != nil:
				return &exit.Error{Code: exit.NotAcquired, Err: fmt.Errorf("%q stays revoked, but may still be held after %v", r.name, r.wait)}
			}
			return fmt.Errorf("%q was revoked, but waiting for its end failed: %w", r.name, err)
		}
	}
}

// longestRemaining returns how long a revoked lock can last: until the cutoff, and then one TTL. An election
// extends this.
func longestRemaining(info sema.Info) time.Duration { return info.Cutoff().In + info.Timeout }

func endsWithin(left time.Duration) string {
	if left <= 0 {
		return `its lease should have ended: check the cluster with "semanode status"`
	}
	return fmt.Sprintf("its lease ends within %v", (left + time.Second - 1).Truncate(time.Second))
}
