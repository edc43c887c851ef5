//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/semanode/sema/bench/internal/host"
	"github.com/semanode/sema/bench/internal/peer"
	"github.com/semanode/sema/bench/overload/internal/busy"
)

// maxMemoryGiB is the memory limit of each Sema node.
const maxMemoryGiB = 2

// results holds all figures of the report. It is stored as JSON with the report.
type results struct {
	Day          string        `json:"day"`
	Machine      host.Facts    `json:"machine"`
	Sync         host.Sync     `json:"sync"`
	Peers        []peer.About  `json:"peers"`
	Interpreters []interpreter `json:"interpreters,omitempty"`
	Settings     settings      `json:"settings"`
	Sweeps       []sweep       `json:"sweeps"`
	Jumps        []jump        `json:"jumps,omitempty"`
	Recoveries   []recovery    `json:"recoveries"`
	Failures     []string      `json:"failures,omitempty"` // measurements that could not be completed
}

// bench is one run of the program.
type bench struct {
	options
	scratch    string // removed at the end
	sema, etcd peer.Peer
	languages  []busy.Language // of the holders in jumps, other than Go
	log        io.Writer
	logMu      sync.Mutex // guards log
	began      time.Time
}

func newBench(o options, scratch string, log io.Writer) *bench {
	flags := append([]string{"--max-memory", fmt.Sprint(maxMemoryGiB, "GiB")}, strings.Fields(o.SemaFlags)...)
	peers := peer.All(peer.Config{Scratch: scratch, Semanode: o.semanode, SemaFlags: flags})
	return &bench{options: o, scratch: scratch, sema: peers[0], etcd: peers[1], log: log, began: time.Now()}
}

func (b *bench) logf(format string, args ...any) {
	b.logMu.Lock()
	defer b.logMu.Unlock()
	fmt.Fprintf(b.log, "%4.0fs  %s\n", time.Since(b.began).Seconds(), fmt.Sprintf(format, args...))
}

// measure takes all measurements. It records a failed one in the results and continues with the others. If the setup
// fails or ctx ends, it returns an error and the results so far.
func measure(ctx context.Context, o options, log io.Writer) (r results, err error) {
	scratch, err := os.MkdirTemp(o.dir, "sema-overload")
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	b := newBench(o, scratch, log)
	r = results{Day: time.Now().UTC().Format(time.DateOnly), Machine: host.Describe(scratch), Settings: o.settings}
	jumps := o.jumps()
	if !slices.Contains(o.Cases, sweepCase) {
		o.Systems = nil
	}
	peers := []peer.Peer{b.sema}
	etcdJumps := slices.ContainsFunc(jumps, func(j jump) bool { return j.System == busy.Etcd })
	if etcdJumps || slices.Contains(o.Systems, busy.Etcd) {
		peers = append(peers, b.etcd)
	}
	for _, p := range peers {
		about, err := p.Find(ctx)
		if err != nil {
			return r, err
		}
		b.logf("%s %s", about.Name, about.Version)
		r.Peers = append(r.Peers, about)
	}
	semaJumps := slices.ContainsFunc(jumps, func(j jump) bool { return j.System != busy.Etcd })
	if semaJumps && o.ScriptLocks > 0 {
		r.Interpreters = b.findInterpreters(ctx)
	}
	if r.Sync, err = host.MeasureSync(scratch); err != nil {
		return r, err
	}
	if o.profile != "" {
		if err := os.MkdirAll(o.profile, 0o755); err != nil {
			return r, err
		}
	}
	record := func(name string, err error) {
		if err != nil && ctx.Err() == nil {
			b.logf("%s failed: %v", name, err)
			r.Failures = append(r.Failures, fmt.Sprintf("%s: %v", name, err))
		}
	}
	for _, system := range o.Systems {
		if ctx.Err() == nil {
			s, err := b.sweep(ctx, system)
			r.Sweeps = append(r.Sweeps, s)
			record(system, err)
		}
	}
	for _, j := range jumps {
		for i := 1; i <= j.Planned && ctx.Err() == nil; i++ {
			name := j.runName(i)
			run, err := b.jump(ctx, j, name)
			if err == nil {
				j.Runs = append(j.Runs, run)
			}
			record(name, err)
		}
		r.Jumps = append(r.Jumps, j)
	}
	for _, fault := range o.Cases {
		if slices.Contains(allFaults, fault) && ctx.Err() == nil {
			rec, err := b.recovery(ctx, fault)
			r.Recoveries = append(r.Recoveries, rec)
			record(fault, err)
		}
	}
	return r, ctx.Err()
}
