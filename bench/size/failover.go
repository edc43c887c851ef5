//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/semanode/sema/bench/internal/stat"
)

// measureFailover measures the outage after killing the leader, alternating between the two clusters.
func (b *bench) measureFailover(ctx context.Context, few, many *fleet) error {
	fleets := []*fleet{few, many}
	took := make([][]float64, len(fleets))
	for i := range b.failover {
		for j, f := range fleets {
			d, err := f.killLeader(ctx, fmt.Sprintf("failover/%d", i))
			if err != nil {
				return err
			}
			b.logf("leader with %s locks killed, %d of %d: next grant after %s", count(f.holds), i+1, b.failover, seconds(d))
			took[j] = append(took[j], d.Seconds())
		}
	}
	t := b.table("Failover by number of locks", "", count(few.holds)+" held", count(many.holds)+" held")
	t.add(fmt.Sprintf("SIGKILL to the next grant, %d times", b.failover), stat.Of(took[0]).Text(" s"), stat.Of(took[1]).Text(" s"))
	return nil
}

// killLeader kills the leader, measures the time until an acquire succeeds, and restarts the node. The
// acquire starts as soon as the process has exited.
func (f *fleet) killLeader(ctx context.Context, name string) (_ time.Duration, err error) {
	probe, err := f.Probe(ctx)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, probe.Close()) }()
	if err := probe.Acquire(ctx, name+"/before"); err != nil { // connect before the measurement starts
		return 0, err
	}
	leader, err := f.Leader(ctx)
	if err != nil {
		return 0, err
	}
	node := f.Node(leader)
	began := time.Now()
	if err := node.Kill(); err != nil {
		return 0, err
	}
	if err := probe.Acquire(ctx, name); err != nil {
		return 0, err
	}
	took := time.Since(began)
	if err := node.Start(); err != nil {
		return 0, err
	}
	if err := node.WaitReady(ctx); err != nil {
		return 0, err
	}
	return took, f.WaitCaughtUp(ctx)
}
