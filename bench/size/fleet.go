//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/bench/internal/peer"
	"github.com/semanode/sema/bench/internal/proc"
	"github.com/semanode/sema/client"
)

const (
	nodes = 3
	// fillers is the number of goroutines that acquire locks concurrently.
	fillers = 256
	idleTTL = 24 * time.Hour
)

// fleet is a running cluster, with the number of locks that it will hold.
type fleet struct {
	running
	dir    string
	holds  int
	client *client.Client
}

type running interface {
	peer.Cluster
	peer.Indexer
	Endpoints() []string
}

// start starts an empty cluster. The caller acquires the locks.
func (b *bench) start(ctx context.Context, holds int) (*fleet, error) {
	dir, err := os.MkdirTemp(b.dir, "cluster")
	if err != nil {
		return nil, err
	}
	started, err := b.sema.Start(ctx, dir, peer.Options{})
	if err != nil {
		return nil, err
	}
	f := &fleet{running: started.(running), dir: dir, holds: holds}
	if f.client, err = client.New(client.Config{Endpoints: f.Endpoints()}); err != nil {
		return nil, errors.Join(err, f.Stop())
	}
	return f, nil
}

func (f *fleet) stop() error { return errors.Join(f.client.Close(), f.Stop(), os.RemoveAll(f.dir)) }

// fill acquires the cluster's locks, which are never renewed. For the largest cluster, it reports the
// time and memory that they took.
func (b *bench) fill(ctx context.Context, f *fleet) error {
	before, err := f.memory(ctx)
	if err != nil {
		return err
	}
	began := time.Now()
	err = each(ctx, f.holds, func(i int) error {
		service := f.client.Fork()
		info, err := service.Acquire(ctx, lockName(i), "size", idleTTL)
		if err == nil && info.Status != sema.Acquired {
			err = fmt.Errorf("%q: %v", info.Name, info.Status)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("acquire %d locks: %w", f.holds, err)
	}
	took := time.Since(began)
	b.logf("%s locks in %s", count(f.holds), seconds(took))
	if f.holds < b.holds {
		return nil
	}
	after, err := f.memory(ctx)
	if err != nil {
		return err
	}
	t := b.table("Idle locks", "", "")
	t.add("acquired by one client, "+count(fillers)+" at a time", count(int(float64(f.holds)/took.Seconds()))+"/s, total "+seconds(took))
	t.add("leader RSS before, after", megabytes(before.leader)+", "+megabytes(after.leader))
	t.add("follower RSS before, after", megabytes(before.follower)+", "+megabytes(after.follower))
	return nil
}

func lockName(i int) string { return fmt.Sprintf("size/%07d", i) }

// each calls do for every number below n, in up to fillers goroutines. It stops at the first error.
func each(ctx context.Context, n int, do func(i int) error) error {
	var next atomic.Int64
	var wg sync.WaitGroup
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	for range min(n, fillers) {
		wg.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				if err := do(i); err != nil {
					cancel(err)
				}
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

// byRole has one figure for the leader and one for both followers.
type byRole[T any] struct{ leader, follower T }

// memory returns the resident memory of the leader and of the larger follower.
func (f *fleet) memory(ctx context.Context) (byRole[int64], error) {
	return ofNodes(ctx, f, proc.Resident, func(a, b int64) int64 { return max(a, b) })
}

// cpuTime returns the CPU time used by the leader, and by both followers together.
func (f *fleet) cpuTime(ctx context.Context) (byRole[time.Duration], error) {
	return ofNodes(ctx, f, proc.CPUTime, func(a, b time.Duration) time.Duration { return a + b })
}

func ofNodes[T any](ctx context.Context, f *fleet, get func(pid int) (T, error), join func(a, b T) T) (r byRole[T], err error) {
	leader, err := f.Leader(ctx)
	if err != nil {
		return r, err
	}
	for i := range nodes {
		n, err := get(f.Node(i).Pid())
		if err != nil {
			return r, err
		}
		if i == leader {
			r.leader = n
		} else {
			r.follower = join(r.follower, n)
		}
	}
	return r, nil
}

func (f *fleet) data(node int) string { return filepath.Join(f.dir, fmt.Sprintf("n%d", node+1)) }

func (f *fleet) follower(ctx context.Context) (int, error) {
	leader, err := f.Leader(ctx)
	return (leader + 1) % nodes, err
}
