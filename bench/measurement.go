//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/semanode/sema/bench/internal/host"
	"github.com/semanode/sema/bench/internal/peer"
	"github.com/semanode/sema/bench/internal/report"
	"github.com/semanode/sema/bench/internal/workload"
	"github.com/semanode/sema/internal/testkit/load"
)

// measurement is one case for one peer, in one round.
type measurement struct {
	*bench
	workload.Case
	peer  peer.Peer
	round int // from 1

	java *peer.JavaClient // nil unless the clients are [workload.Java]
}

// run starts the peer, measures each variant that is needed, and stops the peer.
func (t measurement) run(ctx context.Context) error {
	if !slices.ContainsFunc(t.peer.Columns(t.Case), func(column string) bool { return t.needs(t.Case, column) }) {
		return nil
	}
	opts := peer.Options{TLS: t.Clients == workload.TLS, Profile: t.profile != "", Single: t.single}
	return t.withPeer(ctx, t.peer, opts, func(running peer.Running) error {
		variants := slices.DeleteFunc(running.Variants(t.Case), func(w peer.Variant) bool { return !t.needs(t.Case, w.Column) })
		var errs []error
		for i := range variants {
			variant := variants[(i+t.round-1)%len(variants)] // rotate the order, so that no variant is always measured first
			if err := t.measure(ctx, running, variant); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", t.describe(variant), err))
			}
			if ctx.Err() != nil {
				break
			}
		}
		return errors.Join(errs...)
	})
}

func (t measurement) describe(variant peer.Variant) string {
	return fmt.Sprintf("%v, round %d: %s", t.Case, t.round, strings.TrimSpace(variant.Column+" "+variant.Note))
}

// withPeer starts a peer in an empty directory and calls do. It then stops the peer and removes the
// directory.
func (b *bench) withPeer(ctx context.Context, p peer.Peer, opts peer.Options, do func(peer.Running) error) error {
	running, stop, err := b.startPeer(ctx, p, opts)
	if err != nil {
		return err
	}
	return errors.Join(do(running), stop())
}

// startPeer starts a peer in an empty directory. stop stops the peer and removes the directory.
func (b *bench) startPeer(ctx context.Context, p peer.Peer, opts peer.Options) (_ peer.Running, stop func() error, _ error) {
	dir, err := os.MkdirTemp(b.dir, p.Name())
	if err != nil {
		return nil, nil, err
	}
	remove := func() error {
		defer host.Settle() // so that the disk is idle when the next peer starts
		return os.RemoveAll(dir)
	}
	running, err := p.Start(ctx, dir, opts)
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("start %s: %w", p.Name(), err), remove())
	}
	host.Settle()
	return running, func() error { return errors.Join(running.Stop(), remove()) }, nil
}

// measure runs the load with one variant, and records the result.
func (t measurement) measure(ctx context.Context, running peer.Running, variant peer.Variant) (err error) {
	servers, err := running.Pids(ctx)
	if err != nil {
		return err
	}
	if t.pin {
		unpin, pinErr := pinLeader(servers)
		if pinErr != nil {
			return pinErr
		}
		defer func() { err = errors.Join(err, unpin()) }()
	}
	var run report.Run
	switch {
	case isJava(t.Case):
		run, err = t.measureJava(ctx, running, servers, variant)
	case t.Clients.External():
		run, err = t.measureExternal(ctx, variant)
	default:
		run, err = t.measureInProcess(ctx, running, servers, variant)
	}
	if err != nil {
		return err
	}
	if run.CyclesPerSecond == 0 {
		return fmt.Errorf("no cycle completed in %v: %v", t.duration, run.ErrorTexts)
	}
	run.Column = variant.Column
	run.Setup = variant.Note
	run.Round = t.round
	run.Mode = t.Mode
	run.Clients = t.Clients
	run.Workers = t.Workers
	t.data.Runs = append(t.data.Runs, run)
	t.logf("%s: %.0f/s, %d errors", t.describe(variant), run.CyclesPerSecond, run.Errors)
	return nil
}

// measureInProcess generates the load in this process.
func (t measurement) measureInProcess(ctx context.Context, running peer.Running, servers []int,
	variant peer.Variant) (run report.Run, err error) {
	mode, workers := t.Load()
	access, err := variant.Open(ctx, workers)
	if err != nil {
		return run, err
	}
	defer func() { err = errors.Join(err, access.Close()) }()
	cfg := load.Config{Mode: mode, Workers: workers, Duration: t.duration, Warmup: t.warmup}
	dial := access.Dial
	var counter handoffs
	var writes writerGrants
	switch t.Mode {
	case load.Handoff:
		dial = counter.count(dial)
	case workload.Readers:
		dial = writes.count(dial)
	}
	var log *logCounter
	if indexer, ok := running.(peer.Indexer); ok && t.Mode == load.Poll {
		log = &logCounter{ctx: ctx, indexer: indexer}
		cfg.Progress = log.observe
	}
	var cores report.Cores
	var observer errgroup.Group
	result, err := load.Run(ctx, cfg, func(worker int) (load.Locker, error) {
		l, err := dial(worker)
		if err == nil && worker == workers-1 { // the warm-up starts after the last dial
			observer.Go(func() (err error) {
				cores, err = t.observe(ctx, running, os.Getpid(), servers, variant)
				return err
			})
		}
		return l, err
	})
	if err := errors.Join(err, observer.Wait()); err != nil {
		return run, err
	}
	if ctx.Err() != nil {
		return run, ctx.Err() // the load returns no error when it is interrupted
	}
	if t.Accounts() > 0 && result.Unfinished > 0 { // a deadlock must not pass for a low rate
		return run, fmt.Errorf("%d transfers were still waiting %v after the end of the run", result.Unfinished, load.DefaultPatience)
	}
	run = report.Run{Cores: cores, Result: result}
	if t.Mode == load.Handoff {
		run.Passed = counter.changedShare()
	}
	run.Writer = writes.share()
	if log != nil {
		if log.err != nil {
			return run, log.err
		}
		run.Entries = log.entries()
		run.EntriesUnits = log.cyclesDone()
	}
	return run, nil
}

// observe waits for the warm-up, and then measures the CPU usage and takes the requested profiles.
func (t measurement) observe(ctx context.Context, running peer.Running, loadPid int, servers []int,
	variant peer.Variant) (cores report.Cores, err error) {
	var nodes []string
	if p, ok := running.(peer.Profiler); ok && t.profile != "" {
		if nodes, err = p.ProfileAddrs(ctx); err != nil {
			return cores, err
		}
	}
	if err := sleep(ctx, t.warmup); err != nil {
		return cores, err
	}
	var profiles errgroup.Group
	if t.profile != "" {
		name := strings.NewReplacer("/", "-", ", ", "-").Replace(fmt.Sprintf("%s/%v", variant.Column, t.Case))
		profiles.Go(func() error {
			return writeProfiles(ctx, t.duration, filepath.Join(t.profile, strings.ToLower(name)), nodes)
		})
	}
	if runtime.GOOS == "linux" {
		cores, err = measureCores(ctx, t.duration, []int{loadPid}, servers)
	}
	return cores, errors.Join(err, profiles.Wait())
}
