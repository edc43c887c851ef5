package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
)

const (
	// singleTryTimeout is how long the cluster may take to answer with --wait 0.
	singleTryTimeout = 10 * time.Second
	// releaseTimeout is how long to try to release. After that the hold ends by its own timeout.
	releaseTimeout = 10 * time.Second
	// undoTimeout is how long to try to undo an acquire whose lock was never used.
	undoTimeout = 5 * time.Second
	// minWindDown is the shortest time in which a group of processes can be stopped.
	minWindDown = 10 * time.Millisecond
)

const lockHelp = `Lock waits in a FIFO queue for the lock NAME, runs CMD, renews the lock while
CMD runs, and then releases it. --wait limits the wait. --ttl sets how long the
lock stays held if this process dies.

CMD receives SEMA_NAME, SEMA_OWNER, SEMA_TOKEN, SEMA_FENCE, and the numbers of
its permits in SEMA_SLOT and SEMA_SLOTS. A paused holder can still write after
its TTL, so have your storage check the fencing token SEMA_TOKEN on each write.
If the lock allows several holders, check SEMA_FENCE instead.

Lock forwards signals to CMD. If it cannot renew the lock, it stops CMD's
process group with SIGTERM and then SIGKILL before another client can acquire
the lock. If CMD never starts, the lock is freed at once, even with --at-least.

Exit codes: CMD's exit code (128+n if signal n terminated it), or one of these

  75     not acquired within --wait: the lock is busy, or there is no leader
  76     the lock was lost while CMD ran, regardless of CMD's exit code
  77     deadlock: an enclosing "semanode lock" holds the same lock
  126    CMD cannot be executed
  127    CMD was not found
  128+n  interrupted by signal n while waiting; the queue position is given up
  2      usage error
  1      any other failure` + docsLink + "docs/cli.md"

func newLockCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "lock NAME [flags] [--] CMD ARGS...",
		Short:      "Run a command while holding a lock",
		SuggestFor: strings.Fields("run exec with flock wrap guard mutex semaphore"),
		Long:       lockHelp,
		Example: `  semanode lock nightly-report --ttl 1m -- ./report.sh --full
  semanode lock deploy --wait 0 -- make deploy || echo "not deployed"
  semanode lock export --permits 4 -- sh -c './export.sh --gpu "$SEMA_SLOT"'
  semanode lock catalog --shared -- ./read.sh
  # a cron job on one of many hosts
  semanode lock report --wait 0 --at-least 30s -- ./report.sh`,
	}
	l := lock{}
	addTTL(cmd, &l.timeout)
	cmd.Flags().DurationVar(&l.wait, "wait", 0, "how long to wait in the queue; 0 tries once (default no limit)")
	cmd.Flags().DurationVar(&l.windDown, "wind-down", 0, "time reserved for stopping the command before the lock expires, 10ms to half the TTL (default a third of the TTL)")
	cmd.Flags().StringVar(&l.owner, "owner", "", "label that identifies the holder (default USER@HOST:PID)")
	cmd.Flags().BoolVarP(&l.quiet, "quiet", "q", false, "do not report waiting or a busy lock")
	l.terms = addTerms(cmd)
	r := request{timeout: singleTryTimeout}
	r.addEndpoints(cmd)
	line := commandLine{}
	line.of(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		l.name, l.args, l.stderr = line.name, line.command, cmd.ErrOrStderr()
		if !cmd.Flags().Changed("owner") {
			l.owner = defaultOwner()
		}
		l.forever = !cmd.Flags().Changed("wait")
		if !cmd.Flags().Changed("wind-down") {
			l.windDown = l.timeout / 3
		}
		return l.run(cmd.Context(), &r)
	}
	return cmd
}

// lock is one run of the command.
type lock struct {
	name     string
	owner    string
	timeout  time.Duration
	wait     time.Duration
	forever  bool // there is no limit to the wait, and wait means nothing
	windDown time.Duration
	terms    *termsFlags
	quiet    bool
	args     []string // of the command to run, its name first
	stderr   io.Writer
	messages notifier // written to stderr
}

func (l *lock) validate() error {
	err := sema.Validate(l.name, l.owner, l.timeout)
	if l.wait < 0 {
		err = errors.Join(err, invalid("wait", l.wait, "0 or more"))
	}
	if l.windDown < minWindDown || l.windDown > l.timeout/2 {
		err = errors.Join(err, invalid("wind-down", l.windDown, "%v to half the TTL of %v", minWindDown, l.timeout))
	}
	return errors.Join(err, l.terms.validate())
}

// run looks up the command before it acquires the lock, so that a misspelled name fails at once and not after
// hours in the queue.
func (l *lock) run(ctx context.Context, r *request) error {
	if err := errors.Join(l.validate(), supported()); err != nil {
		return err
	}
	path, err := lookUp(l.args[0])
	if err != nil {
		return err
	}
	c, err := r.connect()
	if err != nil {
		return err
	}
	defer c.Close()
	signals, stop := takeSignals(ctx)
	defer stop() // after the last message: a write to a broken pipe would end the process otherwise
	l.messages = newNotifier(l.stderr)
	defer l.messages.close()
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(ctx)) // also the hold ends with it
	defer cancel(nil)
	heard := l.watchListeners(ctx, r)
	hold, err := l.inLine(ctx, cancel, c.Client, signals)
	heard()
	if err != nil {
		return err
	}
	cmd := command{
		path: path, args: l.args, windDown: l.windDown,
		say:   func(line string) { l.say(fmt.Sprintf("%q: %s", l.name, line)) },
		env:   l.environment(hold.Info()),
		files: []uintptr{0, 1, 2}, // os.Stdin.Fd would set the file to blocking mode, for every process that shares it
	}
	end, err := cmd.run(hold, signals)
	if cmd.started {
		end.lost = l.release(ctx, hold, end)
	} else {
		l.undo(ctx, hold)
	}
	var by interruption
	switch {
	case errors.As(err, &by):
		return l.interrupted(by)
	case err != nil:
		return err
	case end.lost:
		return &exitError{code: exitLost}
	case cmd.ctrlC:
		return &exitError{code: end.code, like: syscall.SIGINT}
	case end.code != exitDone:
		return &exitError{code: end.code}
	}
	return nil
}

// environment returns the variables of the command.
func (l *lock) environment(hold sema.Info) []string {
	inherited := slices.DeleteFunc(os.Environ(), func(entry string) bool { // a reader has no slots, though a lock around it may
		return strings.HasPrefix(entry, "SEMA_SLOT=") || strings.HasPrefix(entry, "SEMA_SLOTS=")
	})
	own := append(enclosingHolds(os.Getenv).variables(enclosingHold{l.name, hold.Token, l.owner}), "SEMA_FENCE="+hold.Fence())
	if slots := slotsText(hold); slots != "" {
		first, _, _ := strings.Cut(slots, ",")
		own = append(own, "SEMA_SLOT="+first, "SEMA_SLOTS="+slots)
	}
	return withEnv(inherited, own...)
}

// release ends the hold and reports whether it was lost before the command ended. Signals do not
// interrupt it, as it does not take long.
func (l *lock) release(ctx context.Context, hold *client.Lock, end outcome) (lost bool) {
	if end.left {
		l.say(fmt.Sprintf("the command left processes that survived SIGKILL: not releasing %q, which expires within %v", l.name, l.longest()))
		return end.lost
	}
	within := min(l.timeout, releaseTimeout)
	if end.lost { // the hold has ended, or will soon
		within = min(within, time.Until(hold.Deadline()))
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), within)
	defer cancel()
	err := hold.Unlock(ctx)
	switch {
	case end.lost:
	case errors.Is(err, sema.ErrLost):
		end.lost = true
		l.say(fmt.Sprintf("%q: lock lost while the command ran; the loss was detected at release", l.name))
	case err != nil:
		l.say(fmt.Sprintf("cannot release %q, which expires within %v: %v", l.name, l.longest(), err))
	}
	return end.lost
}

// undo frees a lock whose command never started. A release would keep it for the minimum hold time, and the
// other hosts would skip work that was not done.
func (l *lock) undo(ctx context.Context, hold *client.Lock) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	if err := hold.Undo(ctx); err != nil {
		l.say(fmt.Sprintf("cannot release %q, which expires within %v: %v", l.name, l.longest(), err))
	}
}

// longest is how long the hold can last if nobody touches or releases it.
func (l *lock) longest() time.Duration { return max(l.timeout, l.terms.atLeast) }

// say writes a message without waiting for a reader.
func (l *lock) say(line string) { l.messages.say("semanode: " + oneLine(errors.New(line))) }

// inLine acquires the lock. The first interrupt gives up the queue position, and the second terminates the
// process at once. cancel cancels ctx.
func (l *lock) inLine(ctx context.Context, cancel context.CancelCauseFunc, c *client.Client, signals <-chan os.Signal) (*client.Lock, error) {
	answered, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		cancelAtSignal(signals, answered, cancel)
	}()
	hold, err := l.acquire(ctx, cancel, c)
	close(answered)
	<-ended
	if cause := context.Cause(ctx); cause != nil && err == nil { // the signal arrived together with the grant
		l.undo(ctx, hold)
		err = cause
	}
	var by interruption
	switch {
	case err == nil:
		return hold, nil
	case errors.As(context.Cause(ctx), &by):
		return nil, l.interrupted(by)
	case errors.Is(err, errSelfDeadlock):
		return nil, &exitError{code: exitSelfDeadlock, cause: err}
	case errors.Is(err, sema.ErrHeld) && !errors.Is(err, sema.ErrNoLeader) && l.quiet:
		return nil, &exitError{code: exitNotAcquired} // with --quiet this is an expected result, and no error
	case errors.Is(err, sema.ErrHeld), errors.Is(err, sema.ErrNoLeader), errors.Is(err, context.DeadlineExceeded):
		return nil, &exitError{code: exitNotAcquired, cause: l.notAcquired(err)}
	}
	return nil, err
}

// interrupted returns the error for a signal that arrived before the command started.
func (l *lock) interrupted(by interruption) error {
	end := &exitError{code: exitSignalled + int(by.Signal), cause: fmt.Errorf("%w while waiting for %q (signal %d, %v)", by, l.name, by.Signal, by.Signal)}
	if by.Signal == syscall.SIGINT && inForeground() {
		end.like = by.Signal
	}
	return end
}

// notAcquired says who has the semaphore or, if that is unknown, why.
func (l *lock) notAcquired(err error) error {
	if held := (*sema.HeldError)(nil); errors.As(err, &held) {
		err = &sema.HeldError{Info: held.Info} // without its text about the deadline: the error below says that
	}
	if l.wait == 0 {
		return fmt.Errorf("not acquired: %w", err)
	}
	return fmt.Errorf("not acquired within %v: %w", l.wait, err)
}

// acquire waits in line, or tries once. The hold ends with ctx.
func (l *lock) acquire(ctx context.Context, cancel context.CancelCauseFunc, c *client.Client) (*client.Lock, error) {
	terms, once := l.terms.terms(), l.wait == 0 && !l.forever
	opts := client.LockOptions{Owner: l.owner, Timeout: l.timeout, WindDown: l.windDown,
		Permits: terms.Permits, Weight: terms.Weight, Shared: terms.Shared, AtLeast: terms.AtLeast}
	if err := l.checkSelfDeadlock(ctx, c, terms, !once); err != nil {
		return nil, err
	}
	if once {
		late := time.AfterFunc(singleTryTimeout, func() { cancel(fmt.Errorf("no response within %v: %w", singleTryTimeout, context.DeadlineExceeded)) })
		defer late.Stop()
		return c.TryLock(ctx, l.name, opts)
	}
	opts.Wait = l.wait
	if !l.quiet {
		p := l.reportProgress()
		defer p.end()
		opts.Notify = p.moved
	}
	return c.Lock(ctx, l.name, opts)
}

// checkSelfDeadlock returns an error if this process runs under a hold on the same semaphore.
func (l *lock) checkSelfDeadlock(ctx context.Context, c *client.Client, terms sema.Terms, waits bool) error {
	limit := singleTryTimeout
	if l.wait > 0 {
		limit = min(limit, l.wait)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return enclosingHolds(os.Getenv).check(ctx, c, l.name, terms, waits)
}

// interruption is the cause with which a signal cancels the wait.
type interruption struct{ syscall.Signal }

func (i interruption) Error() string { return errInterrupted.Error() }

// interrupts reports whether a signal ends the wait. SIGWINCH, SIGUSR1 and the like are meant for the command,
// and are dropped until it runs.
func interrupts(sig os.Signal) bool {
	return sig == syscall.SIGINT || sig == syscall.SIGTERM || sig == syscall.SIGHUP || sig == syscall.SIGQUIT
}

// pendingInterruption consumes the signals that have already arrived, and returns an [interruption] if one of
// them interrupts.
func pendingInterruption(signals <-chan os.Signal) error {
	for range len(signals) {
		if sig := <-signals; interrupts(sig) {
			return interruption{sig.(syscall.Signal)}
		}
	}
	return nil
}

// cancelAtSignal cancels the wait at the first interrupt, and terminates the process at the second. It returns
// when answered is closed.
func cancelAtSignal(signals <-chan os.Signal, answered <-chan struct{}, cancel context.CancelCauseFunc) {
	canceled := false
	for {
		select {
		case <-answered:
			return
		case sig := <-signals:
			if !interrupts(sig) {
				continue
			}
			if canceled {
				os.Exit(exitSignalled + int(sig.(syscall.Signal)))
			}
			canceled = true
			cancel(interruption{sig.(syscall.Signal)})
		}
	}
}
