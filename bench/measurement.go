//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/semanode/sema/bench/internal/host"
	"github.com/semanode/sema/bench/internal/peer"
	"github.com/semanode/sema/bench/internal/report"
	"github.com/semanode/sema/bench/internal/workload"
	"github.com/semanode/sema/internal/load"
)

// measurement is one peer under one workload with a number of workers, in one round.
type measurement struct {
	*bench
	peer    peer.Peer
	mode    load.Mode
	workers int
	round   int // from 1
}

func (t measurement) String() string {
	return fmt.Sprintf("%s, %d workers, round %d, %s", t.mode, t.workers, t.round, t.peer.Name())
}

// run starts the peer, measures each way to set up its client, and stops the peer.
func (t measurement) run(ctx context.Context) error {
	return t.with(ctx, t.peer, func(running peer.Running) error {
		ways := running.Ways(t.mode)
		var errs []error
		for i := range ways {
			way := ways[(i+t.round-1)%len(ways)] // each round begins with another one, so that none is always measured first
			if err := t.measure(ctx, running, way); err != nil {
				errs = append(errs, fmt.Errorf("%v, %s (%s): %w", t, way.Column, way.Note, err))
			}
			if ctx.Err() != nil {
				break
			}
		}
		return errors.Join(errs...)
	})
}

// with starts a peer in an empty directory, calls do, and removes both.
func (b *bench) with(ctx context.Context, p peer.Peer, do func(peer.Running) error) (err error) {
	dir, err := os.MkdirTemp(b.dir, p.Name())
	if err != nil {
		return err
	}
	defer func() {
		err = errors.Join(err, os.RemoveAll(dir))
		host.Settle() // so that the disk is idle when the next peer starts
	}()
	running, err := p.Start(ctx, dir)
	if err != nil {
		return fmt.Errorf("start %s: %w", p.Name(), err)
	}
	host.Settle()
	return errors.Join(do(running), running.Stop())
}

// measure runs the load with one way to set up the client.
func (t measurement) measure(ctx context.Context, running peer.Running, way peer.Way) (err error) {
	mode, workers := workload.Load(t.mode, t.workers)
	access, err := way.Open(ctx, workers)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, access.Close()) }()
	cfg := load.Config{Mode: mode, Workers: workers, Duration: t.duration, Warmup: t.warmup}
	dial := access.Dial
	var hands handoffs
	var writes writerGrants
	switch t.mode {
	case load.Handoff:
		dial = hands.count(dial)
	case workload.Readers:
		dial = writes.count(dial)
	}
	var log *logCounter
	if indexer, ok := running.(peer.Indexer); ok && t.mode == load.Poll {
		log = &logCounter{ctx: ctx, indexer: indexer}
		cfg.Progress = log.observe
	}
	result, err := load.Run(ctx, cfg, dial)
	if err != nil {
		return err
	}
	if ctx.Err() != nil {
		return ctx.Err() // the load returns no error when it is interrupted
	}
	if result.Cycles == 0 {
		return fmt.Errorf("no cycle completed in %v: %v", t.duration, result.ErrorTexts)
	}
	result.Mode, result.Workers = t.mode, t.workers
	run := report.Run{Column: way.Column, Setup: way.Note, Round: t.round, Result: result}
	if t.mode == load.Handoff {
		run.Passed = hands.changedShare()
	}
	run.Writer = writes.share()
	if log != nil {
		if log.err != nil {
			return log.err
		}
		run.Entries, run.EntriesUnits = log.entries(), log.cyclesDone()
	}
	t.data.Runs = append(t.data.Runs, run)
	t.say("%s, %d workers, round %d: %s (%s): %.0f/s, p50 %.3g ms, p99 %.3g ms, %d errors",
		t.mode, t.workers, t.round, way.Column, way.Note, result.CyclesPerSecond, result.P50Ms, result.P99Ms, result.Errors)
	return nil
}
