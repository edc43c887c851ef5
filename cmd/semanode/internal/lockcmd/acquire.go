package lockcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cmd/semanode/internal/connect"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
)

const acquireHelp = `Acquire tries once to acquire a lock, or waits in the queue with --wait. The
lock stays held until you release it or its TTL expires. Renew it with "semanode
touch", not with a second acquire, or use "semanode lock", which renews it for
you. Acquire prints one of four statuses:

  ACQUIRED                   You hold the lock. Keep the token.
  OWNED_BY_SOMEONE_ELSE      Another client holds it, or --wait ran out.
  FORCED_RELEASED            An expired holder was removed. Try again.
  RELEASED_IN_THE_MEAN_TIME  An expired holder just released it. Try again.

With lock options such as --permits, the output includes your slots and the
fence that your storage must check. In JSON, "token" is present only if you
hold the lock; another holder's token is "holderToken". Check the exit code
before you use the output. If the output cannot be written, acquire frees the
lock at once, even with --at-least.

With --also, acquire gets all names or none. Renew or release them together
with any one name and the token. A refusal describes the name that is busy.
With --one-of, NAME is only a queue, and the output names the acquired member.
Release that member, not NAME: acquire prints the command on stderr.

Exit codes: 0 ACQUIRED, 3 any other status, 77 the wait would deadlock with an
enclosing "semanode lock", 1 failure, 2 usage error. --conflict-exit-code
replaces 3 for OWNED_BY_SOMEONE_ELSE. If you set it to 0, the exit code no
longer shows whether you hold the lock: check the status.` + output.DocsLink + "docs/clients/cli.md"

func NewAcquire() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "acquire NAME",
		Short:      "Acquire a lock and print its fencing token",
		SuggestFor: strings.Fields("take grab obtain claim hold get-lock try-lock trylock put set create wait"),
		Long:       acquireHelp,
		Example: `  semanode acquire nightly-report --owner backup@host7 --ttl 1m
  semanode acquire nightly-report --wait 10s
  semanode acquire gpu --permits 4 -o json | jq '.slots[0]'
  result=$(semanode acquire nightly-report -o json) || exit
  token=$(jq -r .token <<<"$result")`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	a := acquireCmd{}
	cmd.Flags().StringVar(&a.owner, "owner", "", "label that identifies the holder (default USER@HOST:PID)")
	settings.AddTTL(cmd, &a.ttl)
	cmd.Flags().DurationVar(&a.wait, "wait", 0, "how long to wait in the queue; 0 tries once")
	a.conflict.addFlag(cmd, exit.Rejected)
	a.terms = settings.AddTerms(cmd)
	a.pool.addFlag(cmd)
	a.conn = connect.AddFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		defer exit.IgnoreBrokenPipe()()
		if !cmd.Flags().Changed("owner") {
			a.owner = defaultOwner()
		}
		if a.wait < 0 {
			return settings.Invalid("wait", a.wait, "0 (do not wait) or more")
		}
		if err := errors.Join(sema.Validate(args[0], a.owner, a.ttl), a.terms.Validate(args[0]), a.conflict.load(cmd)); err != nil {
			return err
		}
		if a.conflict.given { // the try after the wait gets a full --rpc-timeout
			a.conn.Timeout = max(a.conn.Timeout, a.wait+a.conn.Timeout)
		}
		if a.wait > 0 {
			a.conn.Timeout = max(a.conn.Timeout, a.wait+time.Second)
		}
		return a.conn.Do(cmd, func(ctx context.Context, c *client.Client) error { return a.run(ctx, cmd, c, args[0]) })
	}
	return cmd
}

type acquireCmd struct {
	conn      *connect.Flags
	owner     string
	ttl, wait time.Duration
	terms     *settings.TermsFlags
	pool      pool
	conflict  conflictCode
}

func (a *acquireCmd) run(ctx context.Context, cmd *cobra.Command, c *client.Client, name string) error {
	service := c.WithTerms(a.terms.Terms())
	if a.pool != nil {
		service = &poolService{Service: service, client: c, members: a.pool, opts: lockOptions(a.owner, a.ttl, a.terms)}
	}
	var info sema.Info
	var err error
	if a.wait > 0 {
		info, err = a.acquireWait(ctx, cmd, c, service.(sema.Waiter), name)
	}
	mayBeConflict := a.conflict.given && err == nil && info.Status != sema.Acquired
	if a.wait == 0 || mayBeConflict { // see conflictCode
		info, err = a.tryOnce(ctx, service, name)
	}
	if errors.Is(err, sema.ErrOutcomeUnknown) && a.pool == nil {
		return fmt.Errorf("%w\nrun \"semanode get\" to check whether %q is held; unless renewed, it expires %v after it was acquired",
			err, name, max(a.ttl, a.terms.AtLeast))
	}
	if err != nil {
		return err
	}
	if err := printDescription(a.conn.Printer(), description{info: info, detailed: a.terms.Given()}); err != nil {
		return a.undoUnprinted(ctx, service, info, err)
	}
	switch {
	case info.Status == sema.Acquired:
		if a.pool != nil { // a release of the queue would succeed and leave the member held
			fmt.Fprintln(cmd.ErrOrStderr(), "semanode: to release this member, run: "+releaseCommand(cmd, info))
		}
		return nil
	case info.Status == sema.OwnedBySomeoneElse && a.conflict.given:
		return &exit.Error{Code: a.conflict.code}
	}
	return &exit.Error{Code: exit.Rejected}
}

// tryOnce acquires without waiting. If the response does not arrive, it undoes the acquire, because the caller
// could not use a lock without its token.
func (a *acquireCmd) tryOnce(ctx context.Context, service sema.Service, name string) (sema.Info, error) {
	info, err := service.Acquire(ctx, name, a.owner, a.ttl)
	if !errors.Is(err, sema.ErrOutcomeUnknown) || a.pool != nil || a.undo(ctx, service, name) != nil {
		return info, err
	}
	cause := sema.ErrNoLeader
	if unknown, ok := errors.AsType[*sema.OutcomeUnknownError](err); ok && unknown.Cause != nil {
		cause = unknown.Cause
	}
	return sema.Info{}, fmt.Errorf("no response to the acquire of %q, so it has been undone: %w", name, cause)
}

// undoUnprinted undoes an acquire whose token could not be printed.
func (a *acquireCmd) undoUnprinted(ctx context.Context, service sema.Service, info sema.Info, unprinted error) error {
	unprinted = fmt.Errorf("cannot print the result: %w", unprinted)
	if info.Status != sema.Acquired {
		return unprinted
	}
	if err := a.undo(ctx, service, info.Name); err != nil {
		return fmt.Errorf("%w\n%q was acquired and could not be released: %w", unprinted, info.Name, err)
	}
	return fmt.Errorf("%w\n%q was acquired and has been released again", unprinted, info.Name)
}

// undoer is implemented by the services that a client returns.
type undoer interface {
	Undo(ctx context.Context, name string) error
}

// undo frees whatever the service was granted, regardless of the minimum hold time and even if ctx is done.
func (a *acquireCmd) undo(ctx context.Context, service sema.Service, name string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), min(a.conn.Timeout, undoTimeout))
	defer cancel()
	return service.(undoer).Undo(ctx, name)
}

// acquireWait waits in the queue for at most --wait. It reports the first position in each queue on stderr.
// If the wait runs out, it returns the holder's Info and no error.
func (a *acquireCmd) acquireWait(ctx context.Context, cmd *cobra.Command,
	c *client.Client, service sema.Waiter, name string) (sema.Info, error) {
	ctx, cancel := context.WithTimeout(ctx, a.wait)
	defer cancel()
	enclosing := enclosingHolds(os.Getenv)
	if err := a.pool.check(ctx, c, enclosing, name, a.terms.Terms(), true); err != nil {
		return sema.Info{}, &exit.Error{Code: exit.SelfDeadlock, Err: err}
	}
	var last sema.Place
	report := func(line string) { fmt.Fprintln(cmd.ErrOrStderr(), "semanode: "+line) }
	reportDeadlock := deadlockReporter(report)
	info, err := service.AcquireWait(enclosing.declare(ctx), name, a.owner, a.ttl, func(p sema.Place) {
		if last.Position == 0 || p.Holder.Name != last.Holder.Name {
			report(a.pool.busyPrefix(p.Holder) + queueMessage(cmd.ErrOrStderr(), p))
		}
		reportDeadlock(p.Deadlock)
		last = p
	})
	if last.Deadlock != nil { // see conflictCode
		a.conflict.given = false
	}
	if err != nil && a.pool == nil && last.Position != 0 && errors.Is(ctx.Err(), context.DeadlineExceeded) &&
		!errors.Is(err, sema.ErrNoLeader) && !errors.Is(err, sema.ErrOutcomeUnknown) {
		held := last.Holder // the wait ran out
		held.Waiting--      // this client has left the queue
		return held, nil
	}
	if held, ok := errors.AsType[*sema.HeldError](err); ok { // the wait ran out before the first queue position arrived
		return held.Info, nil
	}
	return info, err
}

// queueMessage describes the holder and the waiter's queue position, in a message for w.
func queueMessage(w io.Writer, p sema.Place) string {
	return fmt.Sprintf("%s; waiting in the queue at position %d", heldBy(output.Printer{W: w}, p.Holder), p.Position)
}
