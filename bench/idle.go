//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"

	"github.com/semanode/sema/bench/internal/peer"
	"github.com/semanode/sema/bench/internal/proc"
	"github.com/semanode/sema/bench/internal/report"
)

// idleClients measures the resource usage of Sema and etcd with many clients that each only renew one
// lock.
func (b *bench) idleClients(ctx context.Context) error {
	if b.idle == 0 {
		return nil
	}
	if runtime.GOOS != "linux" {
		b.data.Absent = append(b.data.Absent, "idle clients need Linux")
		return nil
	}
	for _, p := range b.peers {
		if p.about.Name != report.Ours && p.Name() != "etcd" {
			continue
		}
		err := b.withPeer(ctx, p, peer.Options{}, func(running peer.Running) error {
			cluster, ok := running.(peer.Cluster)
			if !ok {
				return errors.New("the peer is not a cluster")
			}
			return b.measureIdle(ctx, p, cluster)
		})
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			b.fail(fmt.Errorf("idle clients of %s: %w", p.about.Name, err))
		}
	}
	return nil
}

// measureIdle connects the clients and lets them settle. It then measures the CPU usage, and finally
// the memory. The measurement fails if a lock is lost or the leader changes.
func (b *bench) measureIdle(ctx context.Context, p availablePeer, cluster peer.Cluster) (err error) {
	servers, err := cluster.Pids(ctx)
	if err != nil {
		return err
	}
	result := report.IdleUsage{Column: p.about.Name, Clients: b.idle, TTL: peer.HolderTTL}
	if result.Empty, err = perProcess(servers, proc.Resident); err != nil {
		return err
	}
	holders, err := peer.StartHolders(ctx, p.Name(), cluster, b.idle)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, holders.Err(), holders.Stop()) }()
	b.logf("%s: %d clients hold their locks", p.about.Name, b.idle)
	if err := sleep(ctx, b.idleFor/3); err != nil {
		return err
	}
	if result.Cores, err = measureCores(ctx, b.idleFor, holders.Pids(), servers); err != nil {
		return err
	}
	var errs [3]error
	result.Nodes, errs[0] = perProcess(servers, proc.Resident)
	result.Sockets, errs[1] = perProcess(servers, proc.Sockets)
	result.Holders, errs[2] = perProcess(holders.Pids(), proc.Resident)
	if err := errors.Join(errs[:]...); err != nil {
		return err
	}
	after, err := cluster.Pids(ctx)
	if err != nil {
		return err
	}
	if after[0] != servers[0] {
		return errors.New("the leader changed")
	}
	b.data.Idle = append(b.data.Idle, result)
	return nil
}
