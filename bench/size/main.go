//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
)

// options holds the command-line flags.
type options struct {
	only     []string // parts to measure; empty means all
	holds    int
	handles  int
	window   time.Duration
	rounds   int
	failover int
	dir      string
	semanode string
}

// parts are the names for -only, in the order of measurement.
var parts = []string{"state", "latency", "snapshot", "away", "failover", "handles", "touch"}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	if errors.Is(err, flag.ErrHelp) {
		return
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "size:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	o, err := parse(args, stderr)
	if err != nil {
		return err
	}
	d, err := measure(ctx, o, stderr)
	if err != nil {
		return err
	}
	text, err := d.markdown()
	if err != nil {
		return err
	}
	_, err = stdout.Write(text)
	if n := len(d.Failures); n > 0 && err == nil {
		err = fmt.Errorf("%d measurements failed:\n%s", n, strings.Join(d.Failures, "\n"))
	}
	return err
}

func parse(args []string, usage io.Writer) (options, error) {
	var o options
	flags := flag.NewFlagSet("size", flag.ContinueOnError)
	flags.SetOutput(usage)
	only := flags.String("only", "", "parts to measure, from "+strings.Join(parts, ",")+" (default all)")
	flags.IntVar(&o.holds, "holds", 1_000_000, "number of locks in the large cluster")
	flags.IntVar(&o.handles, "handles", 100_000, "number of locks that a single client renews")
	flags.DurationVar(&o.window, "window", 90*time.Second, "duration of each renewal measurement")
	flags.IntVar(&o.rounds, "rounds", 5, "number of latency rounds")
	flags.IntVar(&o.failover, "failover", 5, "number of times to kill each leader")
	flags.StringVar(&o.dir, "dir", os.TempDir(), "data directory; must not be an in-memory file system")
	flags.StringVar(&o.semanode, "semanode", "", "binary to measure; built from the repository if empty")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	o.only = strings.FieldsFunc(*only, func(r rune) bool { return r == ',' || r == ' ' })
	return o, o.validate(flags.Args())
}

// validate reports all errors at once.
func (o options) validate(rest []string) error {
	var errs []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	check(len(rest) == 0, "unexpected arguments %q", rest)
	for _, part := range o.only {
		check(slices.Contains(parts, part), "-only: no part %q", part)
	}
	check(o.holds >= 2000, "-holds %d: want 2000 or more", o.holds)
	check(o.handles >= 1, "-handles %d: want 1 or more", o.handles)
	check(o.window >= time.Second, "-window %v: want 1s or more", o.window)
	check(o.rounds >= 1, "-rounds %d: want 1 or more", o.rounds)
	check(o.failover >= 1, "-failover %d: want 1 or more", o.failover)
	return errors.Join(errs...)
}

func (o options) wants(part string) bool { return len(o.only) == 0 || slices.Contains(o.only, part) }
