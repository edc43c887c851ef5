//go:build unix

package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/semanode/sema/bench/internal/workload"
	"github.com/semanode/sema/internal/load"
)

// options are those of the command line.
type options struct {
	only      []string // peers; empty: all
	workloads []load.Mode
	workers   []int
	waiters   int
	duration  time.Duration
	warmup    time.Duration
	rounds    int
	failover  int
	rolling   int
	out       string
	dir       string
	semanode  string
	semaFlags []string
	render    bool

	rollingOnly bool
}

func parse(args []string, usage io.Writer) (options, error) {
	var o options
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	flags.SetOutput(usage)
	only := flags.String("only", "", "systems to measure, from sema,etcd,redis,postgres (default all)")
	workloads := flags.String("workloads", "cycle,handoff,poll,permits,readers,http", "workloads to run; permits and readers share one lock, and http runs cycles over HTTP")
	workers := flags.String("workers", "1,64,256,1024", "worker counts for the cycle workload")
	flags.IntVar(&o.waiters, "waiters", 64, "worker count for the other workloads")
	flags.DurationVar(&o.duration, "duration", 5*time.Second, "duration of each measurement")
	flags.DurationVar(&o.warmup, "warmup", time.Second, "warm-up time before each measurement")
	flags.IntVar(&o.rounds, "rounds", 3, "number of rounds")
	flags.IntVar(&o.failover, "failover", 20, "number of times to kill the leader, and to stop it; 0 skips failover")
	flags.IntVar(&o.rolling, "rolling", 200, "number of rolling kills of Sema's leader; 0 skips them")
	flags.BoolVar(&o.rollingOnly, "rolling-only", false, "measure only the rolling kills, and keep the document's other figures")
	flags.StringVar(&o.out, "out", "../docs/benchmarks.md", "document to create or update, with charts and JSON in the same directory; if empty, print to stdout")
	flags.StringVar(&o.dir, "dir", os.TempDir(), "data directory; must not be an in-memory file system")
	flags.StringVar(&o.semanode, "semanode", "", "binary to measure; built from the repository if empty")
	semaFlags := flags.String("sema-flags", "", "flags to add to semanode serve")
	flags.BoolVar(&o.render, "render", false, "regenerate the document from its JSON without measuring")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	if flags.NArg() > 0 {
		return o, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}
	o.only, o.semaFlags = splitList(*only), strings.Fields(*semaFlags)
	for _, w := range splitList(*workloads) {
		o.workloads = append(o.workloads, load.Mode(w))
	}
	for _, w := range splitList(*workers) {
		n, err := strconv.Atoi(w)
		if err != nil {
			return o, fmt.Errorf("-workers: %w", err)
		}
		o.workers = append(o.workers, n)
	}
	return o, o.validate()
}

// splitList splits a list at its commas.
func splitList(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
}

// validate reports every fault.
func (o options) validate() error {
	var faults []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			faults = append(faults, fmt.Errorf(format, args...))
		}
	}
	for _, name := range o.only {
		check(slices.Contains([]string{"sema", "etcd", "redis", "postgres"}, name), "-only: no peer %q", name)
	}
	for _, w := range o.workloads {
		check(slices.Contains(workload.All(), w), "-workloads: no workload %q", w)
	}
	for _, n := range append([]int{o.waiters}, o.workers...) {
		check(n >= 1 && n <= load.MaxWorkers, "%d workers: want 1 to %d", n, load.MaxWorkers)
	}
	check(o.duration > 0, "-duration %v: want more than 0", o.duration)
	check(o.warmup >= 0, "-warmup %v: want 0 or more", o.warmup)
	check(o.rounds >= 1, "-rounds %d: want 1 or more", o.rounds)
	check(o.failover >= 0, "-failover %d: want 0 or more", o.failover)
	check(o.rolling >= 0, "-rolling %d: want 0 or more", o.rolling)
	check(!o.rollingOnly || o.rolling > 0 && !o.render, "-rolling-only cannot be combined with -rolling 0 or -render")
	check(!o.render || o.out != "", "-render needs -out")
	if o.out != "" { // fail now, and not after half an hour
		_, err := os.Stat(filepath.Dir(o.out))
		check(err == nil, "-out: %w", err)
	}
	return errors.Join(faults...)
}

func (o options) wants(peer string) bool { return len(o.only) == 0 || slices.Contains(o.only, peer) }
