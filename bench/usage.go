//go:build unix

package main

import (
	"context"
	"errors"
	"io"
	"os"
	"runtime/pprof"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/semanode/sema/bench/internal/proc"
	"github.com/semanode/sema/bench/internal/report"
)

// sleep waits for d or until ctx ends.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func perProcess[T any](pids []int, get func(pid int) (T, error)) (values []T, err error) {
	for _, pid := range pids {
		v, err := get(pid)
		if err != nil {
			return nil, err
		}
		values = append(values, v)
	}
	return values, nil
}

// measureCores waits for d, and returns how many cores the load processes and the servers used in that
// time. The leader must be the first of the servers.
func measureCores(ctx context.Context, d time.Duration, load, servers []int) (report.Cores, error) {
	pids := slices.Concat(load, servers)
	before, err := perProcess(pids, proc.CPUTime)
	if err != nil {
		return report.Cores{}, err
	}
	began := time.Now()
	if err := sleep(ctx, d); err != nil {
		return report.Cores{}, err
	}
	after, err := perProcess(pids, proc.CPUTime)
	if err != nil {
		return report.Cores{}, err
	}
	elapsed := time.Since(began)
	var cores report.Cores
	for i := range pids {
		used := float64(after[i]-before[i]) / float64(elapsed)
		switch {
		case i < len(load):
			cores.Load += used
		case i == len(load):
			cores.Leader = used
		default:
			cores.Followers += used
		}
	}
	return cores, nil
}

// writeProfiles takes CPU profiles for d, and writes them to files whose paths start with prefix. It
// profiles this process, and the first two of the nodes: the leader and a follower.
func writeProfiles(ctx context.Context, d time.Duration, prefix string, nodes []string) error {
	var group errgroup.Group
	profile := func(name string, take func(io.Writer) error) {
		group.Go(func() error {
			f, err := os.Create(prefix + "-" + name + ".pprof")
			if err != nil {
				return err
			}
			return errors.Join(take(f), f.Close())
		})
	}
	profile("load", func(w io.Writer) error {
		if err := pprof.StartCPUProfile(w); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
		return sleep(ctx, d)
	})
	for i, role := range []string{"leader", "follower"}[:min(2, len(nodes))] {
		profile(role, func(w io.Writer) error { return proc.FetchProfile(ctx, d, nodes[i], w) })
	}
	return group.Wait()
}

// pinLeader gives the leader, the first of the servers, half of the CPUs for itself. The followers and
// this process share the rest. unpin returns all CPUs to this process, and thus to later children.
func pinLeader(servers []int) (unpin func() error, err error) {
	cpus, err := proc.CPUs()
	if err != nil {
		return nil, err
	}
	if len(cpus) < 2 || len(servers) == 0 {
		return nil, errors.New("-pin needs at least two CPUs and a server with one process per node")
	}
	unpin = func() error { return proc.Pin(os.Getpid(), cpus) }
	own := cpus[:len(cpus)/2]
	rest := cpus[len(cpus)/2:]
	errs := []error{proc.Pin(servers[0], own), proc.Pin(os.Getpid(), rest)}
	for _, pid := range servers[1:] {
		errs = append(errs, proc.Pin(pid, rest))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, errors.Join(err, unpin())
	}
	return unpin, nil
}
