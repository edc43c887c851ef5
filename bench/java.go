//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/semanode/sema/bench/internal/peer"
	"github.com/semanode/sema/bench/internal/report"
	"github.com/semanode/sema/bench/internal/workload"
	"github.com/semanode/sema/internal/testkit/load"
)

// warmupPasses is how often the warm-up runs each case. Each new case makes the JVM discard some compiled code.
const warmupPasses = 2

// anyJavaCase selects a peer's variant for Java, which is the same in all cases.
var anyJavaCase = workload.Case{Mode: load.Cycle, Clients: workload.Java, Workers: 1}

func isJava(c workload.Case) bool { return c.Clients == workload.Java }

// javaSystem is a running peer and a JVM with its client.
type javaSystem struct {
	running peer.Running
	variant peer.Variant
	client  *peer.JavaClient
	stop    func() error
}

// javaRounds measures the Java cases. A JVM takes long to reach its full speed, so the systems and their
// clients keep running for all rounds. Only one of them has load at a time.
func (b *bench) javaRounds(ctx context.Context) error {
	cases := slices.DeleteFunc(slices.Clone(b.cases), func(c workload.Case) bool { return !isJava(c) })
	if len(cases) == 0 {
		return nil
	}
	var systems []javaSystem
	defer func() {
		for _, s := range systems {
			if err := s.stop(); err != nil {
				b.fail(fmt.Errorf("stop %s and its Java client: %w", s.variant.Column, err))
			}
		}
	}()
	for _, p := range b.peers {
		if len(p.Columns(anyJavaCase)) == 0 {
			continue
		}
		s, err := b.startWarmJava(ctx, p, cases)
		if err == nil {
			systems = append(systems, s)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			b.fail(fmt.Errorf("the Java client of %s: %w", p.about.Name, err))
		}
	}
	for round := range b.options.rounds {
		for _, c := range cases {
			for i := range systems {
				s := systems[(i+round)%len(systems)] // rotate the order, so that no system is always measured first
				t := measurement{bench: b, Case: c, round: round + 1, java: s.client}
				err := t.measure(ctx, s.running, s.variant)
				if ctx.Err() != nil {
					return ctx.Err()
				}
				if err != nil {
					b.fail(fmt.Errorf("%s: %w", t.describe(s.variant), err))
				}
			}
		}
	}
	return nil
}

// startWarmJava starts a system, and runs the cases on it for the JVMs' warm-up time.
func (b *bench) startWarmJava(ctx context.Context, p peer.Peer, cases []workload.Case) (javaSystem, error) {
	s, err := b.startJava(ctx, p)
	if err != nil {
		return javaSystem{}, err
	}
	each := b.javaWarmup / time.Duration(warmupPasses*len(cases))
	for _, c := range slices.Repeat(cases, warmupPasses) {
		run, err := javaCycles(ctx, s.client, c, 0, each)
		if err != nil {
			return javaSystem{}, errors.Join(err, s.stop())
		}
		b.logf("%v, warm-up: %s: %.0f/s", c, s.variant.Column, run.CyclesPerSecond)
	}
	return s, nil
}

// startJava starts a peer and its client. The caller must call the result's stop.
func (b *bench) startJava(ctx context.Context, p peer.Peer) (javaSystem, error) {
	running, stopPeer, err := b.startPeer(ctx, p, peer.Options{Profile: b.profile != "", Single: b.single})
	if err != nil {
		return javaSystem{}, err
	}
	variant := running.Variants(anyJavaCase)[0]
	target, err := variant.Target(ctx)
	if err != nil {
		return javaSystem{}, errors.Join(err, stopPeer())
	}
	client, err := peer.StartJavaClient(ctx, target, b.javaFlags)
	if err != nil {
		return javaSystem{}, errors.Join(err, stopPeer())
	}
	stop := func() error { return errors.Join(client.Stop(), stopPeer()) }
	return javaSystem{running: running, variant: variant, client: client, stop: stop}, nil
}

// measureJava runs the load in the measurement's JVM.
func (t measurement) measureJava(ctx context.Context, running peer.Running, servers []int, variant peer.Variant) (report.Run, error) {
	var cores report.Cores
	var observer errgroup.Group
	observer.Go(func() (err error) {
		cores, err = t.observe(ctx, running, t.java.Pid(), servers, variant)
		return err
	})
	run, err := javaCycles(ctx, t.java, t.Case, t.warmup, t.duration)
	err = errors.Join(err, observer.Wait())
	run.Cores = cores
	return run, err
}

// javaCycles runs a case once. Any failed cycle is an error.
func javaCycles(ctx context.Context, client *peer.JavaClient, c workload.Case, warmup, duration time.Duration) (run report.Run, err error) {
	ctx, cancel := context.WithTimeout(ctx, warmup+duration+scriptPatience)
	defer cancel()
	locks := c.Workers
	if c.Mode == load.Handoff {
		locks = 1
	}
	var sample struct{ Nanos, Grants, Handoffs int64 }
	if err := client.Call(ctx, &sample, "cycles", c.Workers, locks, warmup.Milliseconds(), duration.Milliseconds()); err != nil {
		return run, err
	}
	run.Cycles = sample.Grants
	run.Seconds = time.Duration(sample.Nanos).Seconds()
	run.CyclesPerSecond = float64(run.Cycles) / run.Seconds
	if c.Mode == load.Handoff {
		run.Passed = float64(sample.Handoffs) / float64(max(1, sample.Grants))
	}
	return run, nil
}
