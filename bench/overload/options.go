//go:build linux

package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/semanode/sema/bench/overload/internal/busy"
)

// settings holds the flags that determine what is measured. They are stored with the results.
type settings struct {
	Cases           []string      `json:"cases"`
	Systems         []string      `json:"systems"`
	Clients         []int         `json:"clients"`
	RecoveryClients int           `json:"recoveryClients"`
	Holders         int           `json:"holders"`
	TTL             time.Duration `json:"ttl"`
	Processes       int           `json:"processes"`
	Settle          time.Duration `json:"settle"`
	Warmup          time.Duration `json:"warmup"`
	Duration        time.Duration `json:"duration"`
	Outage          time.Duration `json:"outage"`
	Observe         time.Duration `json:"observe"`
	SemaFlags       string        `json:"semaFlags"`
	Cores           string        `json:"cores"` // of the sweep and the recoveries
	JumpCores       string        `json:"jumpCores"`
	JumpClients     int           `json:"jumpClients"`
	TLS             string        `json:"tls"`
	Runs            int           `json:"runs"`
	GRPCTLSRuns     int           `json:"grpcTLSRuns"`
	ScriptLocks     int           `json:"scriptLocks"`
	KillAfter       time.Duration `json:"killAfter"`
}

// options holds all command-line flags.
type options struct {
	settings
	out, dir, semanode, profile, logDir string
	render, logs                        bool
}

// The names for -cases.
const (
	sweepCase    = "sweep"
	killCase     = "kill"
	majorityCase = "majority"
	freezeCase   = "freeze"
	jumpCase     = "jump"
	jumpKillCase = "jump-kill"
)

// The values of -cores.
const (
	sharedCores   = "shared"
	separateCores = "separate"
)

// tlsModes maps the values of -tls to the kinds of jump that they select: true stands for mutual TLS.
var tlsModes = map[string][]bool{"plain": {false}, "mutual": {true}, "both": {false, true}}

var (
	allFaults  = []string{killCase, majorityCase, freezeCase}
	allCases   = slices.Concat([]string{sweepCase, jumpCase, jumpKillCase}, allFaults)
	allSystems = []string{busy.GRPC, busy.HTTP, busy.Gateway, busy.Etcd}
)

func parse(args []string, usage io.Writer) (options, error) {
	var o options
	flags := flag.NewFlagSet("overload", flag.ContinueOnError)
	flags.SetOutput(usage)
	cases := flags.String("cases", strings.Join(allCases, ","), "cases to measure: the sweep, the jumps, and faults with gRPC clients")
	systems := flags.String("systems", strings.Join(allSystems, ","), "systems in the sweep and the jump; the jump omits the gateway")
	clients := flags.String("clients", "64,256,1024,3200,6400,9000", "numbers of busy clients in the sweep, ascending")
	flags.IntVar(&o.RecoveryClients, "recovery-clients", 6400, "number of busy clients during a fault")
	flags.IntVar(&o.JumpClients, "jump-clients", 9000, "number of busy clients after a jump")
	flags.StringVar(&o.TLS, "tls", "both", "connections in the jumps: plain, mutual (TLS) or both")
	flags.IntVar(&o.Runs, "runs", 1, "number of runs of each of Sema's jumps")
	flags.IntVar(&o.GRPCTLSRuns, "grpc-tls-runs", 0, "number of runs of the case jump for gRPC with mutual TLS, if more than -runs")
	flags.DurationVar(&o.KillAfter, "kill-after", 2*time.Second, "time from the start of the burst to the SIGKILL in jump-kill")
	cores := flags.String("cores", "", "whether servers and clients use separate or shared cores; by default separate only in the jumps")
	flags.IntVar(&o.Holders, "holders", 100, "number of clients that hold and renew a lock")
	flags.IntVar(&o.ScriptLocks, "script-locks", 10, "number of locks that a Python and a TypeScript process each hold in Sema's jumps")
	flags.DurationVar(&o.TTL, "ttl", 10*time.Second, "TTL of the holders' locks")
	flags.IntVar(&o.Processes, "processes", 4, "number of processes for the busy clients")
	flags.DurationVar(&o.Settle, "settle", 45*time.Second, "longest wait after a burst for every client to complete a cycle")
	flags.DurationVar(&o.Warmup, "warmup", 2*time.Second, "time from the end of that wait to the measurement")
	flags.DurationVar(&o.Duration, "duration", 8*time.Second, "duration of each point, and of the measurement before a fault")
	flags.DurationVar(&o.Outage, "outage", 20*time.Second, "time without a majority")
	flags.DurationVar(&o.Observe, "observe", 30*time.Second, "longest wait for the rate to recover")
	flags.StringVar(&o.SemaFlags, "sema-flags", "", "additional flags for semanode serve")
	flags.StringVar(&o.semanode, "semanode", "", "binary to measure; built from the repository if empty")
	flags.StringVar(&o.profile, "profile", "", "directory for CPU profiles of each point and jump: servers and one load process")
	flags.BoolVar(&o.logs, "logs", false, "print the last log lines of each server, and the counts of all warnings and errors of the nodes")
	flags.StringVar(&o.logDir, "log-dir", "", "directory for the complete logs of the nodes")
	flags.StringVar(&o.dir, "dir", os.TempDir(), "data directory; must not be an in-memory file system")
	flags.StringVar(&o.out, "out", "reports/overload.md", "page to write, with its JSON and charts; by default none if other flags change the measurement")
	flags.BoolVar(&o.render, "render", false, "regenerate the page from its JSON instead of measuring")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	var outSet, changed bool
	flags.Visit(func(f *flag.Flag) {
		outSet = outSet || f.Name == "out"
		changed = changed || !slices.Contains([]string{"out", "dir", "render", "logs", "log-dir"}, f.Name)
	})
	if changed && !outSet {
		o.out = ""
	}
	o.Cores = cmp.Or(*cores, sharedCores)
	o.JumpCores = o.Cores
	if *cores == "" && runtime.NumCPU() >= 2 {
		o.JumpCores = separateCores
	}
	o.Cases = strings.Split(*cases, ",")
	o.Systems = strings.Split(*systems, ",")
	for text := range strings.SplitSeq(*clients, ",") {
		n, err := strconv.Atoi(text)
		if err != nil {
			return o, fmt.Errorf("-clients: %q is not a number", text)
		}
		o.Clients = append(o.Clients, n)
	}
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
	for _, name := range o.Cases {
		check(slices.Contains(allCases, name), "-cases: no case %q; want one of %v", name, allCases)
	}
	for _, name := range o.Systems {
		check(slices.Contains(allSystems, name), "-systems: no system %q; want one of %v", name, allSystems)
	}
	check(o.Clients[0] >= 1 && slices.IsSorted(o.Clients), "-clients %v: want positive numbers in ascending order", o.Clients)
	check(o.RecoveryClients >= 1, "-recovery-clients %d: want 1 or more", o.RecoveryClients)
	check(o.JumpClients >= 1, "-jump-clients %d: want 1 or more", o.JumpClients)
	check(tlsModes[o.TLS] != nil, "-tls %q: want plain, mutual or both", o.TLS)
	check(o.Runs >= 1, "-runs %d: want 1 or more", o.Runs)
	check(o.GRPCTLSRuns >= 0, "-grpc-tls-runs %d: want 0 or more", o.GRPCTLSRuns)
	check(o.KillAfter >= 0, "-kill-after %v: must not be negative", o.KillAfter)
	check(o.Cores == sharedCores || o.Cores == separateCores, "-cores %q: want separate or shared", o.Cores)
	check(o.Cores != separateCores || runtime.NumCPU() >= 2, "-cores separate: only one core is available; use -cores shared")
	onlyJump := slices.Equal(o.Cases, []string{jumpCase})
	check(!onlyJump || len(o.jumps()) > 0, "-cases jump: the gateway has no jump; add grpc, http or etcd to -systems")
	check(o.Holders >= 0, "-holders %d: want 0 or more", o.Holders)
	check(o.ScriptLocks >= 0, "-script-locks %d: want 0 or more", o.ScriptLocks)
	check(o.TTL >= time.Second, "-ttl %v: want 1s or more", o.TTL)
	check(o.Processes >= 1, "-processes %d: want 1 or more", o.Processes)
	check(o.Settle >= 0 && o.Warmup >= 0 && o.Outage >= 0, "-settle, -warmup and -outage must not be negative")
	check(o.Duration > 0 && o.Observe > 0, "-duration and -observe must be positive")
	check(!o.render || o.out != "", "-render needs a page: set -out, or remove the other flags")
	if o.out != "" { // fail now instead of after the measurements
		_, err := os.Stat(filepath.Dir(o.out))
		check(err == nil, "-out: %w", err)
	}
	return errors.Join(errs...)
}
