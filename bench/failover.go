//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/semanode/sema/bench/internal/peer"
	"github.com/semanode/sema/bench/internal/report"
)

// recoverTimeout is how long a cluster may take to recover before the measurement fails.
const recoverTimeout = time.Minute

// failovers measures the outage after the loss of the leader, for each replicated system.
func (b *bench) failovers(ctx context.Context) error {
	if b.failover == 0 {
		return nil
	}
	peers := b.peers
	for _, p := range b.peers {
		if p.Name() == "etcd" {
			tuned := peer.TunedEtcd()
			about, err := tuned.Find(ctx)
			if err != nil {
				return err
			}
			peers = append(peers[:len(peers):len(peers)], b.addPeer(tuned, about))
		}
	}
	for _, p := range peers {
		otherSystem := p.Name() != "sema" && p.Name() != "etcd"
		if p.about.Name == report.Baseline || otherSystem {
			continue
		}
		err := b.withPeer(ctx, p, peer.Options{}, func(running peer.Running) error {
			cluster, ok := running.(peer.Cluster)
			if !ok {
				return errors.New("the peer is not a cluster")
			}
			return b.measureOutages(ctx, p.about.Name, cluster)
		})
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			b.fail(fmt.Errorf("failover of %s: %w", p.about.Name, err))
		}
	}
	return nil
}

// measureOutages repeatedly ends the leader, first with SIGKILL and then with SIGTERM.
func (b *bench) measureOutages(ctx context.Context, column string, cluster peer.Cluster) (err error) {
	probe, err := cluster.Probe(ctx)
	if err != nil {
		return err
	}
	defer probe.Close() // the measurements are complete
	for _, kind := range []string{report.Kill, report.Stop} {
		outage := report.Outage{Column: column, Kind: kind}
		for i := range b.failover {
			f := leaderLoss{cluster: cluster, probe: probe, name: fmt.Sprintf("failover/%s/%d", kind, i)}
			took, err := f.run(ctx, kind)
			if err != nil {
				return fmt.Errorf("%s of the leader, run %d: %w", kind, i+1, err)
			}
			outage.Seconds = append(outage.Seconds, took.Seconds())
			b.logf("%s: %s of the leader, %d of %d: %v", column, kind, i+1, b.failover, took.Round(time.Millisecond))
		}
		b.data.Outages = append(b.data.Outages, outage)
	}
	return nil
}

// leaderLoss measures the outage after one leader is killed or stopped.
type leaderLoss struct {
	cluster peer.Cluster
	probe   peer.Probe
	name    string // prefix of the lock names
}

// run ends the leader, measures the outage and restarts the node.
func (f leaderLoss) run(ctx context.Context, kind string) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, recoverTimeout)
	defer cancel()
	if err := f.probe.Acquire(ctx, f.name+"/before"); err != nil { // connect before the measurement starts
		return 0, err
	}
	leader, err := f.cluster.Leader(ctx)
	if err != nil {
		return 0, err
	}
	node := f.cluster.Node(leader)
	measure := f.kill
	if kind == report.Stop {
		measure = f.stop
	}
	took, err := measure(ctx, node)
	if err != nil {
		return 0, err
	}
	if err := node.Start(); err != nil {
		return 0, err
	}
	if err := node.WaitReady(ctx); err != nil {
		return 0, err
	}
	return took, f.cluster.WaitCaughtUp(ctx)
}

// kill kills the leader and returns the time until an acquire succeeds. The acquire starts as soon as
// the process has exited.
func (f leaderLoss) kill(ctx context.Context, node *peer.Node) (time.Duration, error) {
	began := time.Now()
	if err := node.Kill(); err != nil {
		return 0, err
	}
	err := f.probe.Acquire(ctx, f.name)
	return time.Since(began), err
}

// stop sends SIGTERM to the leader and returns the longest gap between two responses. It keeps
// acquiring locks until an acquire succeeds that started after the process exited.
func (f leaderLoss) stop(ctx context.Context, node *peer.Node) (longest time.Duration, err error) {
	last := time.Now()
	if err := node.Terminate(); err != nil {
		return 0, err
	}
	for i, over := 0, false; !over; i++ {
		select {
		case <-node.Ended():
			over = true
		default:
		}
		if err := f.probe.Acquire(ctx, fmt.Sprintf("%s/%d", f.name, i)); err != nil {
			return 0, err
		}
		now := time.Now()
		longest = max(longest, now.Sub(last))
		last = now
	}
	return longest, nil
}
