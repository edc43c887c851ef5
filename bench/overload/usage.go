//go:build linux

package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/semanode/sema/bench/internal/proc"
	"github.com/semanode/sema/bench/overload/internal/busy"
)

// profileGrace is how much longer than the measurement a profile may take to arrive.
const profileGrace = 10 * time.Second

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

// startProfiles starts the CPU profiles of one point if -profile is set. It logs failures, because an overloaded
// process may not respond.
func (t *testbed) startProfiles(ctx context.Context, name string) (wait func()) {
	if t.profile == "" {
		return func() {}
	}
	servers := t.servers()
	var wg sync.WaitGroup
	failures := make(chan error, 4)
	for role, addr := range map[string]string{
		"leader": t.pprof[servers[0].name], "follower": t.pprof[servers[1].name], "gateway": t.pprof[busy.Gateway], "load": t.load.Processes[0].Addr,
	} {
		if addr == "" {
			continue
		}
		path := filepath.Join(t.profile, name+"-"+role+".pprof")
		wg.Go(func() {
			if err := writeProfile(ctx, t.Duration, addr, path); err != nil {
				failures <- fmt.Errorf("no profile of the %s: %w", role, err)
			}
		})
	}
	return func() {
		wg.Wait()
		close(failures)
		for err := range failures {
			t.logf("%v", err)
		}
	}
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
