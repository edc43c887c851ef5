//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/semanode/sema"
)

const (
	// writers is the number of goroutines that write log entries to trigger a snapshot.
	writers = 8
	// snapshotTimeout limits how long all nodes may take to start and finish a snapshot.
	snapshotTimeout = 3 * time.Minute
	// pollInterval is how often the snapshot directories are read. It limits the precision of the
	// times.
	pollInterval = 5 * time.Millisecond
)

type span struct{ from, to time.Time }

func (s span) took() time.Duration { return s.to.Sub(s.from) }

func (s span) overlaps(o span) bool { return s.from.Before(o.to) && o.from.Before(s.to) }

// snapshot measures how long each node takes to write a snapshot, and the latency of cycles during that
// time.
func (b *bench) snapshot(ctx context.Context, f *fleet) error {
	leader, err := f.Leader(ctx)
	if err != nil {
		return err
	}
	cycling, stop := context.WithCancel(ctx)
	defer stop()
	spans := make(chan []span, 1)
	go func() { spans <- cycle(cycling, f) }()
	taken, err := watchSnapshots(ctx, f)
	stop()
	all := <-spans
	if err != nil {
		return err
	}
	var during, outside []time.Duration
	for _, s := range all {
		if s.overlaps(taken[leader].span) {
			during = append(during, s.took())
		} else if !slices.ContainsFunc(taken, func(t takenSnapshot) bool { return s.overlaps(t.span) }) {
			outside = append(outside, s.took())
		}
	}
	if len(during) == 0 || len(outside) == 0 {
		return fmt.Errorf("%d cycles during the leader's snapshot, %d outside snapshots", len(during), len(outside))
	}
	t := b.table("Snapshots under load", "", "")
	var times []string
	for i, one := range taken {
		times = append(times, fmt.Sprintf("%s (%s)", seconds(one.took()), map[bool]string{true: "leader", false: "follower"}[i == leader]))
	}
	t.add("write time", strings.Join(times, ", "))
	t.add("snapshot size", megabytes(taken[leader].size))
	t.add("cycles during the leader's snapshot: p50, p99, max of "+count(len(during)), quantiles(during))
	t.add("cycles outside snapshots: p50, p99, max of "+count(len(outside)), quantiles(outside))
	b.logf("snapshots written in %v; cycles during snapshots: %s; outside: %s", times, quantiles(during), quantiles(outside))
	return nil
}

func quantiles(all []time.Duration) string {
	slices.Sort(all)
	n := len(all)
	return ms(all[n/2]) + ", " + ms(all[n*99/100]) + ", " + ms(all[n-1])
}

// takenSnapshot describes a snapshot and when it was written.
type takenSnapshot struct {
	span
	size  int64
	index uint64
}

// watchSnapshots waits until every node has begun and finished a new snapshot, and returns those.
func watchSnapshots(ctx context.Context, f *fleet) ([]takenSnapshot, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, snapshotTimeout, errors.New("timed out waiting for every node to take a snapshot"))
	defer cancel()
	taken := make([]takenSnapshot, nodes)
	known := make([]map[string]time.Time, nodes) // when each was first seen; zero if before the start
	for i := range known {
		known[i] = map[string]time.Time{}
		for _, name := range f.snapshots(i) {
			known[i][strings.TrimSuffix(name, unfinished)] = time.Time{}
		}
	}
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	for left := nodes; left > 0; {
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case now := <-poll.C:
			for i := range nodes {
				for _, name := range f.snapshots(i) {
					name, writing := strings.CutSuffix(name, unfinished)
					began, seen := known[i][name]
					if !seen {
						known[i][name] = now
						began = now
					}
					if writing || began.IsZero() || taken[i].size > 0 {
						continue
					}
					info, err := os.Stat(filepath.Join(f.data(i), "snapshots", name, "state.bin"))
					if err != nil {
						return nil, err
					}
					taken[i] = takenSnapshot{span: span{began, now}, size: info.Size(), index: indexOf(name)}
					left--
				}
			}
		}
	}
	return taken, nil
}

// unfinished is the suffix of a snapshot's name while it is being written.
const unfinished = ".tmp"

// snapshots returns the names of a node's snapshots: TERM-INDEX-MILLISECONDS.
func (f *fleet) snapshots(node int) (names []string) {
	entries, _ := os.ReadDir(filepath.Join(f.data(node), "snapshots")) // an error means that there are none yet
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// newest returns the index of a node's newest snapshot, 0 if it has none.
func (f *fleet) newest(node int) (index uint64) {
	for _, name := range f.snapshots(node) {
		if !strings.HasSuffix(name, unfinished) {
			index = max(index, indexOf(name))
		}
	}
	return index
}

func indexOf(name string) uint64 {
	parts := strings.Split(name, "-")
	if len(parts) != 3 {
		return 0
	}
	index, _ := strconv.ParseUint(parts[1], 10, 64) // the name comes from raft, so it is valid
	return index
}

// cycle acquires and releases until ctx ends, and returns when each cycle began and ended.
func cycle(ctx context.Context, f *fleet) (all []span) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			service := f.client.Fork()
			name := fmt.Sprintf("cycle/%d", w)
			var own []span
			for ctx.Err() == nil {
				began := time.Now()
				info, err := service.Acquire(ctx, name, "size", time.Minute)
				if err == nil && info.Status == sema.Acquired {
					err = service.Release(ctx, name)
				}
				if err == nil {
					own = append(own, span{began, time.Now()})
				}
			}
			mu.Lock()
			defer mu.Unlock()
			all = append(all, own...)
		})
	}
	wg.Wait()
	return all
}
