//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/semanode/sema/bench/internal/peer"
	"github.com/semanode/sema/bench/internal/report"
	"github.com/semanode/sema/client"
)

// A killed node stays down for minDowntime plus up to downtimeJitter. The jitter varies the phase of
// the other nodes' reconnect backoff at the next kill.
const (
	minDowntime    = 700 * time.Millisecond
	downtimeJitter = 400 * time.Millisecond
)

// rollingKills kills Sema's leader repeatedly, each time right after the previous victim has rejoined.
// The restarted node often wins the election while the others still consider it unreachable.
func (b *bench) rollingKills(ctx context.Context) error {
	i := slices.IndexFunc(b.peers, func(p availablePeer) bool { return p.about.Name == report.Ours })
	if i < 0 || b.rolling == 0 {
		return nil
	}
	var result report.RollingKills
	err := b.withPeer(ctx, b.peers[i], peer.Options{}, func(running peer.Running) error {
		cluster, ok := running.(peer.Cluster)
		if !ok {
			return errors.New("the peer is not a cluster")
		}
		leader, err := cluster.Leader(ctx)
		if err != nil {
			return err
		}
		for kill := 1; kill <= b.rolling; kill++ {
			var took time.Duration
			if took, leader, err = killAndRestart(ctx, cluster, leader, fmt.Sprint("rolling/", kill)); err != nil {
				return fmt.Errorf("kill %d: %w", kill, err)
			}
			result.Seconds = append(result.Seconds, took.Seconds())
			b.logf("rolling kill %d of %d: %v", kill, b.rolling, took.Round(time.Millisecond))
		}
		return nil
	})
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		b.fail(fmt.Errorf("rolling kills: %w", err))
	default:
		b.data.Rolling = &result
	}
	return nil
}

// killAndRestart kills the leader and measures the time until an acquire has succeeded through each
// of the other nodes. It then restarts the killed node and returns the new leader.
func killAndRestart(ctx context.Context, cluster peer.Cluster, leader int, name string) (took time.Duration, next int, err error) {
	ctx, cancel := context.WithTimeout(ctx, recoverTimeout)
	defer cancel()
	node := cluster.Node(leader)
	endpoints := cluster.Endpoints()
	began := time.Now()
	if err := node.Kill(); err != nil {
		return 0, 0, err
	}
	errs := make([]error, len(endpoints))
	var wg sync.WaitGroup
	for i, endpoint := range endpoints {
		if i != leader {
			wg.Go(func() { errs[i] = acquireAt(ctx, endpoint, fmt.Sprint(name, "/", i)) })
		}
	}
	wg.Wait()
	took = time.Since(began)
	if err := errors.Join(errs...); err != nil {
		return 0, 0, err
	}
	// A status request makes a node reconnect to its peers, so it must not come after the restart.
	if next, err = cluster.Leader(ctx); err != nil {
		return 0, 0, err
	}
	select {
	case <-time.After(time.Until(began.Add(minDowntime + rand.N(downtimeJitter)))):
	case <-ctx.Done():
		return 0, 0, ctx.Err()
	}
	if err := node.Start(); err != nil {
		return 0, 0, err
	}
	if err := node.WaitReady(ctx); err != nil {
		return 0, 0, err
	}
	return took, next, acquireAt(ctx, endpoints[leader], name+"/restarted")
}

// acquireAt acquires a free lock through one node. It uses a new client, because an existing one would
// have discovered the leader and bypass the node.
func acquireAt(ctx context.Context, endpoint, name string) error {
	c, err := client.New(client.Config{Endpoints: []string{endpoint}})
	if err != nil {
		return err
	}
	probe := peer.SemaProbe(c)
	return errors.Join(probe.Acquire(ctx, name), probe.Close())
}
