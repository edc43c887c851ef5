//go:build linux

package main

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semanode/sema/bench/internal/proc"
	"github.com/semanode/sema/bench/overload/internal/busy"
)

// profileGrace is how much longer than the measurement a profile may take to arrive.
const profileGrace = 30 * time.Second

// cpuTimes returns the CPU time of each server, followed by that of all clients together.
func (t *testbed) cpuTimes() ([]time.Duration, error) {
	var times []time.Duration
	for _, s := range t.servers() {
		used, err := proc.CPUTime(s.Pid())
		if err != nil {
			return nil, err
		}
		times = append(times, used)
	}
	var clients time.Duration
	for _, p := range append([]*busy.Process{t.holders.Process}, t.load.Processes...) {
		used, err := proc.CPUTime(p.Pid())
		if err != nil {
			return nil, err
		}
		clients += used
	}
	return append(times, clients), nil
}

// peakRSS returns the peak resident memory of each server in bytes.
func (t *testbed) peakRSS() (peaks []int64, err error) {
	for _, s := range t.servers() {
		peak, err := proc.PeakResident(s.Pid())
		if err != nil {
			return nil, err
		}
		peaks = append(peaks, peak)
	}
	return peaks, nil
}

// profileAddrs returns the addresses that serve profiles, by role. It is empty without -profile.
func (t *testbed) profileAddrs() map[string]string {
	if t.profile == "" {
		return nil
	}
	nodes := t.nodes()
	addrs := map[string]string{
		"leader":    t.pprof[nodeName(nodes[0])],
		"follower":  t.pprof[nodeName(nodes[1])],
		"follower2": t.pprof[nodeName(nodes[2])],
		"gateway":   t.pprof[busy.Gateway],
		"load":      t.load.Processes[0].Addr,
	}
	maps.DeleteFunc(addrs, func(_, addr string) bool { return addr == "" })
	return addrs
}

// startProfiles starts the CPU profiles of one point.
func (t *testbed) startProfiles(ctx context.Context, name string) (wait func()) {
	var wg sync.WaitGroup
	for role, addr := range t.profileAddrs() {
		wg.Go(func() { t.saveProfile(ctx, addr, name+"-"+role) })
	}
	return wg.Wait
}

// startProfileSeries takes consecutive CPU profiles of each process, because the length of a burst is not known in
// advance. stop waits for the current ones. A process's series ends at its first failure.
func (t *testbed) startProfileSeries(ctx context.Context) (stop func()) {
	var wg sync.WaitGroup
	var stopped atomic.Bool
	for role, addr := range t.profileAddrs() {
		wg.Go(func() {
			for part := 1; ; part++ {
				saved := t.saveProfile(ctx, addr, fmt.Sprintf("%s-%s-%d", t.name, role, part))
				if !saved || stopped.Load() {
					return
				}
			}
		})
	}
	return func() {
		stopped.Store(true)
		wg.Wait()
	}
}

// saveProfile takes a profile for -duration, and reports whether it succeeded. It only logs a failure, because an
// overloaded process may not respond.
func (b *bench) saveProfile(ctx context.Context, addr, name string) bool {
	err := writeProfile(ctx, b.Duration, addr, filepath.Join(b.profile, name+".pprof"))
	if err != nil {
		b.logf("no profile %s: %v", name, err)
	}
	return err == nil
}

func writeProfile(ctx context.Context, d time.Duration, addr, path string) error {
	ctx, cancel := context.WithTimeout(ctx, d+profileGrace)
	defer cancel()
	var profile bytes.Buffer
	if err := proc.FetchProfile(ctx, d, addr, &profile); err != nil {
		return err
	}
	return os.WriteFile(path, profile.Bytes(), 0o644)
}
