package lockcmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cmd/semanode/internal/connect"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
)

// lastPageTimeout is how long to wait after Ctrl-C for the response to the current page, which has the
// count of released locks.
const lastPageTimeout = 5 * time.Second

// prefixRelease force-releases all locks whose names start with a prefix.
type prefixRelease struct {
	conn        *connect.Flags
	prefix      string
	yes, dryRun bool
}

func (m *prefixRelease) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&m.prefix, "prefix", "", "with --force, release all locks whose names start with `P`; '' matches all")
	cmd.Flags().BoolVar(&m.yes, "yes", false, "with --prefix, skip the confirmation")
	cmd.Flags().BoolVar(&m.dryRun, "dry-run", false, "with --prefix, only count the matching locks")
}

func (m *prefixRelease) run(cmd *cobra.Command, force bool) error {
	switch {
	case cmd.Flags().Changed("token"):
		return exit.Usagef("--token and --prefix cannot be combined")
	case !force && !m.dryRun:
		return exit.Usagef("--prefix releases locks regardless of their holders: add --force to release them, or --dry-run to count them")
	}
	c, err := m.conn.Open()
	if err != nil {
		return err
	}
	defer c.Close()
	p := m.stallLimit(cmd.Context())
	defer p.end()
	ctx, finish := m.conn.WatchListeners(p.ctx, cmd)
	holds, err := c.CountHolds(ctx, m.prefix)
	if err = finish(err); err != nil {
		return err
	}
	if holds.Count == 0 {
		defer output.HintWildcard(cmd.ErrOrStderr(), m.prefix)
	}
	if m.dryRun || holds.Count == 0 {
		return printPrefixRelease(m.conn.Printer(), holds, client.Ended{}, !m.dryRun)
	}
	if m.yes && m.prefix == "" {
		fmt.Fprintf(cmd.ErrOrStderr(), "%s: releasing them\n", describeHolds(holds))
	}
	if !m.yes {
		p.pause()
		if err := m.confirm(cmd, holds); err != nil {
			return errors.Join(m.printIncomplete(holds, client.Ended{}), err)
		}
		p.reset()
	}
	return m.release(cmd, c.Client, p, holds)
}

// confirm prompts for confirmation. Without a terminal it returns a usage error.
func (m *prefixRelease) confirm(cmd *cobra.Command, holds client.Holds) error {
	unconfirmed := exit.Usagef("%s: add --yes to release without confirmation", describeHolds(holds))
	if !output.IsTerminal(cmd.InOrStdin()) || !output.IsTerminal(cmd.ErrOrStderr()) {
		return unconfirmed
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "%s. Force-release them? [y/N] ", describeHolds(holds))
	var text string
	read := make(chan error, 1)
	go func() { // runs until the process exits if the user never responds
		var err error
		text, err = bufio.NewReader(cmd.InOrStdin()).ReadString('\n')
		read <- err
	}()
	select {
	case <-cmd.Context().Done():
		fmt.Fprintln(cmd.ErrOrStderr())
		return fmt.Errorf("%w: nothing was released", context.Cause(cmd.Context()))
	case err := <-read:
		if errors.Is(err, io.EOF) && text == "" { // stdin was closed without a response
			fmt.Fprintln(cmd.ErrOrStderr())
			return unconfirmed
		}
		if text := strings.ToLower(strings.TrimSpace(text)); text != "y" && text != "yes" {
			return errors.New("nothing was released")
		}
		return err
	}
}

// release releases the locks. It reports the count even if it fails or is interrupted.
func (m *prefixRelease) release(cmd *cobra.Command, c *client.Client, p *stallLimit, holds client.Holds) error {
	onProgress := func(done, all uint64) {}
	if output.IsTerminal(cmd.ErrOrStderr()) {
		onProgress = output.NewProgress(cmd.ErrOrStderr())
	}
	stopped := false
	ended, err := c.ForceReleaseAll(p.ctx, holds, func(e client.Ended) bool {
		p.reset()
		onProgress(min(e.Holds, holds.Count), holds.Count)
		stopped = cmd.Context().Err() != nil
		return !stopped
	})
	if err == nil && !stopped {
		return printPrefixRelease(m.conn.Printer(), holds, ended, true)
	}
	why := err
	if cmd.Context().Err() != nil {
		why = context.Cause(cmd.Context())
	}
	return errors.Join(m.printIncomplete(holds, ended),
		fmt.Errorf("released %s of %d locks; run the command again to release the rest: %w", countEnded(ended), holds.Count, why))
}

// printIncomplete prints a partial result if the output is JSON. In text, the error has the count.
func (m *prefixRelease) printIncomplete(holds client.Holds, ended client.Ended) error {
	if p := m.conn.Printer(); p.JSON {
		return printPrefixRelease(p, holds, ended, false)
	}
	return nil
}

// A stallLimit cancels its context when the cluster has made no progress for --rpc-timeout. After
// Ctrl-C, it gives the current page [lastPageTimeout] to finish.
type stallLimit struct {
	ctx    context.Context
	limit  *time.Timer
	within time.Duration
	end    func()
}

func (m *prefixRelease) stallLimit(outer context.Context) *stallLimit {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(outer))
	p := &stallLimit{ctx: ctx, within: m.conn.Timeout}
	p.limit = time.AfterFunc(p.within, func() { cancel(context.DeadlineExceeded) })
	var last *time.Timer
	interrupted := make(chan struct{})
	forget := context.AfterFunc(outer, func() {
		defer close(interrupted)
		last = time.AfterFunc(lastPageTimeout, func() { cancel(context.Cause(outer)) })
	})
	p.end = func() {
		if !forget() {
			<-interrupted
			last.Stop()
		}
		p.limit.Stop()
		cancel(nil)
	}
	return p
}

func (p *stallLimit) reset() { p.limit.Reset(p.within) }
func (p *stallLimit) pause() { p.limit.Stop() }

func describeHolds(h client.Holds) string {
	verb := "are"
	noun := "locks"
	if h.Count == 1 {
		verb = "is"
		noun = "lock"
	}
	if h.Prefix == "" {
		return fmt.Sprintf("there %s %d %s in the cluster, and an empty prefix matches every name", verb, h.Count, noun)
	}
	return fmt.Sprintf("there %s %d %s with prefix %q", verb, h.Count, noun, h.Prefix)
}

func countEnded(e client.Ended) string {
	text := strconv.FormatUint(e.Holds, 10)
	if e.AtLeast {
		return "at least " + text
	}
	return text
}

// printPrefixRelease prints how many locks matched and how many were released.
func printPrefixRelease(p output.Printer, holds client.Holds, ended client.Ended, done bool) error {
	if p.JSON {
		return p.Encode(struct {
			Prefix  string `json:"prefix"`
			Holds   uint64 `json:"holds"`   // matching locks
			Ended   uint64 `json:"ended"`   // locks known to be released
			AtLeast bool   `json:"atLeast"` // more may have been released
			Done    bool   `json:"done"`    // no matching lock is left
		}{holds.Prefix, holds.Count, ended.Holds, ended.AtLeast, done})
	}
	text := describeHolds(holds)
	if done {
		text = fmt.Sprintf("released %s of %d locks", countEnded(ended), holds.Count)
	}
	return p.Printf("%s\n", text)
}
