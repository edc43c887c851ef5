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
	// minWindDown is the shortest time in which a group of processes can be stopped.
	minWindDown = 10 * time.Millisecond
)

const lockHelp = `Lock waits in line for the semaphore, runs the command, keeps the hold alive
while it runs, releases it, and exits with the command's code. Without --wait it
waits as long as it takes. With --wait 0 it tries once, and gives the cluster
10s to answer.

After NAME, the first word that is no flag begins the command: in "lock job df
-h", the -h is df's. A -- before the command is needed only if its own name
begins with a dash, and makes it plain to a reader.

The command gets SEMA_NAME, SEMA_TOKEN, SEMA_OWNER, SEMA_FENCE, SEMA_SLOT and
SEMA_SLOTS in its environment. Send the token with every write to what the
semaphore protects, and refuse writes with an older token there. If this machine
is paused for longer than the timeout, nothing else can stop a late write.

Several can hold at once if each of them says so. With --permits 4, four do, and
a fifth waits. With --permits 8 --weight 3, the command takes three of eight.
With --shared, any number of readers do; who asks without it is the writer, and
waits until they are gone. Nobody sets the number first: if they say different
ones, the lowest counts. Whoever comes later waits behind those in line.
SEMA_SLOT is the lowest number that nobody else has, 0 to 3 of four: for a GPU,
a port or a directory. SEMA_SLOTS has all, such as 0,3, if the command takes
more than one. Readers have none. Where several hold, send SEMA_FENCE with every
write and not the token.

A command must not ask again for what it holds: behind others in line, it could
wait for itself.

The rest of the environment is lock's own. With $SEMANODE_AUTH_TOKEN in it, the
command can call semanode, and read the token. To keep it from the command, give
lock the token by --token-file, or put "env -u SEMANODE_AUTH_TOKEN" before CMD.

On a terminal the command reads, writes and gets Ctrl-C and Ctrl-Z as it would
without lock, also in a pipeline or a script. If the hold ends while the command
is suspended, the command does not go on. Elsewhere it runs in a process group
of its own. SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2, SIGWINCH and
SIGTSTP that are sent to lock are passed on to all processes of the command that
are still in its group. Signals that lock was started to ignore stay ignored.

If the hold cannot be kept because no majority of the nodes can be reached, the
command is stopped before anybody else can get the semaphore, with all that it
started and that is still in its group. The wind-down, by default a third of the
timeout, is set aside for that: it begins with SIGTERM, and SIGKILL follows after
three quarters of it. If somebody ends the hold by force, that is noticed within
a third of the timeout, and the command is stopped in the same way. If this
process was paused for too long, the command is killed at once.

Processes that the command leaves behind in its group get a quarter of the
wind-down (at most 1s) to end by themselves. Then they are stopped in the same
way, before the semaphore is released.

Not covered are processes that leave the group (by setsid, or under timeout or a
shell with job control), and a lock that is itself ended by SIGKILL: then Linux
ends the command, but not what the command started, and the hold stands until
its timeout.

Exit codes: the command's, 128+n if signal n ended it, and of lock itself

  2    wrong usage
  75   not acquired within --wait: held by somebody else, or no leader found
  76   the hold was lost while the command ran, whatever its own code was
  77   a command under a lock asked for the same lock: it would wait for itself
  126  the command cannot be executed
  127  the command was not found
  129, 130, 131, 143  interrupted by SIGHUP, SIGINT, SIGQUIT or SIGTERM while
       waiting; the place in line was given back
  1    any other failure

Lock writes to stderr only.

A cron job that one of several machines should run needs --wait 0 --at-least 30s:
a machine whose clock is behind asks when the job is done already, and is still
refused, with 75. Let it be longer than the clocks differ, and clearly shorter
than the time from one run to the next.`

func newLockCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "lock NAME [flags] [--] CMD ARGS...",
		Short: "Run a command while holding a lock",
		Long:  lockHelp,
		Example: `  semanode lock nightly-report --timeout 1m -- ./report.sh --full
  semanode lock deploy --wait 0 -- make deploy || echo "somebody else is at it"
  semanode lock export --permits 4 -- sh -c './export.sh --gpu "$SEMA_SLOT"'
  semanode lock catalog --shared -- ./read.sh
  semanode lock report --wait 0 --at-least 30s -- ./report.sh`,
	}
	l := lock{}
	addTTL(cmd, &l.timeout)
	cmd.Flags().DurationVar(&l.wait, "wait", 0, "how long to wait in the queue; 0 tries once (default no limit)")
	cmd.Flags().DurationVar(&l.windDown, "wind-down", 0, "time reserved for stopping the command before the lock expires, 10ms to half the TTL (default a third)")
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
	messages *asyncWriter // written to stderr
}

func (l *lock) validate() error {
	err := sema.Validate(l.name, l.owner, l.timeout)
	if l.wait < 0 {
		err = errors.Join(err, invalid("wait", l.wait, "0 or more"))
	}
	if l.windDown < minWindDown || l.windDown > l.timeout/2 {
		err = errors.Join(err, invalid("wind-down", l.windDown, "%v to half the timeout of %v", minWindDown, l.timeout))
	}
	return errors.Join(err, l.terms.validate())
}

// run first looks for the command, so that nobody learns after hours in line that its name was
// misspelt.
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
	l.messages = newAsyncWriter(l.stderr)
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
	lost := l.release(ctx, hold, end)
	switch {
	case err != nil:
		return err
	case lost:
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
		l.say(fmt.Sprintf("processes that the command left behind do not go: %q is not released, its hold ends within %v", l.name, l.longest()))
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
		l.say(fmt.Sprintf("the hold on %q was lost while the command ran, which was noticed only now", l.name))
	case err != nil:
		l.say(fmt.Sprintf("%q could not be released and frees itself within %v: %v", l.name, l.longest(), err))
	}
	return end.lost
}

// longest is how long the hold can last if nobody touches or releases it.
func (l *lock) longest() time.Duration { return max(l.timeout, l.terms.atLeast) }

// say writes a message without waiting for a reader.
func (l *lock) say(line string) { l.messages.say("semanode: " + oneLine(errors.New(line))) }

// inLine acquires the semaphore. The first signal that asks to end gives up the place in line, the
// second ends the process at once. cancel cancels ctx.
func (l *lock) inLine(ctx context.Context, cancel context.CancelCauseFunc, c *client.Client, signals <-chan os.Signal) (*client.Lock, error) {
	answered, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		cancelAtSignal(signals, answered, cancel)
	}()
	hold, err := l.acquire(ctx, cancel, c)
	close(answered)
	<-ended
	if cause := context.Cause(ctx); cause != nil && err == nil { // the signal came together with the answer
		l.release(ctx, hold, outcome{})
		err = cause
	}
	var by interruption
	switch {
	case err == nil:
		return hold, nil
	case errors.As(context.Cause(ctx), &by):
		end := &exitError{code: exitSignalled + int(by.Signal), cause: fmt.Errorf("%w while waiting for %q (signal %d, %v)", by, l.name, by.Signal, by.Signal)}
		if by.Signal == syscall.SIGINT && inForeground() {
			end.like = by.Signal
		}
		return nil, end
	case errors.Is(err, errSelfDeadlock):
		return nil, &exitError{code: exitSelfDeadlock, cause: err}
	case errors.Is(err, sema.ErrHeld) && !errors.Is(err, sema.ErrNoLeader) && l.quiet:
		return nil, &exitError{code: exitNotAcquired} // with --quiet this is an expected result, and no error
	case errors.Is(err, sema.ErrHeld), errors.Is(err, sema.ErrNoLeader), errors.Is(err, context.DeadlineExceeded):
		return nil, &exitError{code: exitNotAcquired, cause: l.notAcquired(err)}
	}
	return nil, err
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
		late := time.AfterFunc(singleTryTimeout, func() { cancel(fmt.Errorf("no answer within %v: %w", singleTryTimeout, context.DeadlineExceeded)) })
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

// cancelAtSignal cancels the wait at the first signal that asks to end, and ends the process at the
// second. It returns when answered is closed.
func cancelAtSignal(signals <-chan os.Signal, answered <-chan struct{}, cancel context.CancelCauseFunc) {
	asked := false
	for {
		select {
		case <-answered:
			return
		case sig := <-signals:
			switch sig {
			default: // SIGWINCH, SIGUSR1 and the like are for the command, which does not run yet
				continue
			case syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT:
			}
			if asked {
				os.Exit(exitSignalled + int(sig.(syscall.Signal)))
			}
			asked = true
			cancel(interruption{sig.(syscall.Signal)})
		}
	}
}
