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

	"github.com/semanode/sema/bench/internal/peer"
	"github.com/semanode/sema/bench/internal/report"
	"github.com/semanode/sema/bench/internal/workload"
	"github.com/semanode/sema/internal/load"
)

// options holds the command-line flags.
type options struct {
	only     []string        // peers; empty means all
	sections []string        // of the document; empty if there are cases
	cases    []workload.Case // measured without writing the document
	workers  []int
	clients  []int
	waiters  int
	duration time.Duration
	warmup   time.Duration
	rounds   int
	idle     int
	idleFor  time.Duration
	failover int
	rolling  int
	out      string
	dir      string
	render   bool

	semanode, baseline       string
	semaFlags, baselineFlags []string

	profile     string
	single, pin bool
}

func parse(args []string, usage io.Writer) (options, error) {
	var o options
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	flags.SetOutput(usage)
	only := flags.String("only", "", "systems to measure, from sema,etcd,redis,postgres (default all)")
	sections := flags.String("workloads", strings.Join(report.Sections(), ","),
		"sections of the document to measure; the others keep their figures")
	cases := flags.String("cases", "", fmt.Sprintf("measure only these cases, and print the results with the CPU time per cycle\n"+
		"a case is MODE/CLIENTS/WORKERS, with a mode from %v and clients from %v", workload.Modes(), workload.Arrangements()))
	workers := flags.String("workers", "1,64,256,1024", "worker counts for cycles with a shared client")
	clients := flags.String("clients", "64,1024", "worker counts for cycles with a client per worker")
	flags.IntVar(&o.waiters, "waiters", 64, "worker count for the other workloads")
	flags.DurationVar(&o.duration, "duration", 5*time.Second, "duration of each measurement")
	flags.DurationVar(&o.warmup, "warmup", time.Second, "warm-up time before each measurement")
	flags.IntVar(&o.rounds, "rounds", 3, "number of rounds")
	flags.IntVar(&o.idle, "idle", 10_000, "number of idle clients")
	flags.DurationVar(&o.idleFor, "idle-for", peer.HolderTTL, "how long to measure idle clients")
	flags.IntVar(&o.failover, "failover", 20, "number of times to kill the leader, and to stop it; 0 skips failover")
	flags.IntVar(&o.rolling, "rolling", 200, "number of rolling kills of Sema's leader; 0 skips them")
	rollingOnly := flags.Bool("rolling-only", false, "short for -workloads rolling")
	flags.StringVar(&o.out, "out", "../docs/benchmarks.md",
		"document to create or update, with charts and JSON in the same directory; if empty, print to stdout")
	flags.StringVar(&o.dir, "dir", os.TempDir(), "data directory; must not be an in-memory file system")
	flags.StringVar(&o.semanode, "semanode", "", "binary to measure; built from the repository if empty")
	semaFlags := flags.String("sema-flags", "", "flags to add to semanode serve")
	flags.StringVar(&o.baseline, "baseline", "", "second semanode binary to compare with, in the headline or in -cases")
	baselineFlags := flags.String("baseline-flags", "", "flags to add to the baseline's semanode serve")
	flags.StringVar(&o.profile, "profile", "",
		"with -cases: directory for CPU profiles of the load generator, Sema's leader and a follower")
	flags.BoolVar(&o.single, "single", false, "with -cases: run one node instead of three")
	flags.BoolVar(&o.pin, "pin", false, "with -cases: pin the leader to half of the CPUs, and everything else to the rest (Linux)")
	flags.BoolVar(&o.render, "render", false, "regenerate the document from its JSON without measuring")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	if flags.NArg() > 0 {
		return o, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}
	o.only, o.semaFlags, o.baselineFlags = splitList(*only), strings.Fields(*semaFlags), strings.Fields(*baselineFlags)
	var errWorkers, errClients, errCases error
	o.workers, errWorkers = parseList("-workers", *workers, strconv.Atoi)
	o.clients, errClients = parseList("-clients", *clients, strconv.Atoi)
	o.cases, errCases = parseList("-cases", *cases, workload.ParseCase)
	switch {
	case *cases != "":
		o.out = ""
	case *rollingOnly:
		o.sections = []string{report.Rolling}
	default:
		o.sections = splitList(*sections)
	}
	o.sections = slices.DeleteFunc(o.sections, func(s string) bool {
		return s == report.Failover && o.failover == 0 || s == report.Rolling && (o.rolling == 0 || !o.wants("sema"))
	})
	return o, errors.Join(errWorkers, errClients, errCases, o.validate())
}

// parseList parses the comma-separated value of a flag.
func parseList[T any](name, list string, parse func(string) (T, error)) (values []T, err error) {
	for _, text := range splitList(list) {
		v, err := parse(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		values = append(values, v)
	}
	return values, nil
}

func splitList(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
}

// validate reports all errors at once.
func (o options) validate() error {
	var errs []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	for _, name := range o.only {
		check(slices.Contains([]string{"sema", "etcd", "redis", "postgres"}, name), "-only: no peer %q", name)
	}
	for _, s := range o.sections {
		check(slices.Contains(report.Sections(), s), "-workloads: no workload %q", s)
	}
	for _, n := range slices.Concat([]int{o.waiters}, o.workers, o.clients) {
		check(n >= 1 && n <= load.MaxWorkers, "%d workers: want 1 to %d", n, load.MaxWorkers)
	}
	check(o.duration > 0, "-duration %v: want more than 0", o.duration)
	check(o.warmup >= 0, "-warmup %v: want 0 or more", o.warmup)
	check(o.rounds >= 1, "-rounds %d: want 1 or more", o.rounds)
	check(o.idle >= 1, "-idle %d: want 1 or more", o.idle)
	check(o.idleFor > 0, "-idle-for %v: want more than 0", o.idleFor)
	check(o.failover >= 0, "-failover %d: want 0 or more", o.failover)
	check(o.rolling >= 0, "-rolling %d: want 0 or more", o.rolling)
	check(len(o.cases) > 0 || o.profile == "" && !o.single && !o.pin, "-profile, -single and -pin need -cases")
	check(o.baseline != "" || len(o.baselineFlags) == 0, "-baseline-flags needs -baseline")
	check(!o.render || o.out != "", "-render needs -out")
	if o.out != "" { // fail now instead of after half an hour of measurements
		_, err := os.Stat(filepath.Dir(o.out))
		check(err == nil, "-out: %w", err)
	}
	return errors.Join(errs...)
}

func (o options) wants(peer string) bool { return len(o.only) == 0 || slices.Contains(o.only, peer) }
